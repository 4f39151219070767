"""The `springtide doctor` command."""
