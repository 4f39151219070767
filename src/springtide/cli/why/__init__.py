"""The `springtide why` command."""
