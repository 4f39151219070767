"""The `springtide snapshot` command."""
