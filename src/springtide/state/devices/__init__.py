"""The devices of nodes and node groups, and their quotas."""
