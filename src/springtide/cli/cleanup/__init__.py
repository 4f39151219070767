"""The `springtide cleanup` command."""
