"""A single-file service that embeds the replicas library."""
