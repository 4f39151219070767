"""The `springtide replay` command."""
