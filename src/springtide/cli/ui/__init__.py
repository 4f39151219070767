"""The `springtide ui` command."""
