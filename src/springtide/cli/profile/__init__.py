"""The `springtide profile` commands."""
