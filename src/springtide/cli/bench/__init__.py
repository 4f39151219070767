"""The `springtide bench` commands."""
