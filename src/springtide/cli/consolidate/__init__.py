"""`springtide consolidate`."""
