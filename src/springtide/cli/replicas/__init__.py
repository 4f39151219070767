"""The `springtide replicas` commands."""
