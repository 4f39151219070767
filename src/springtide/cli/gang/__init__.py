"""The `springtide gang` commands."""
