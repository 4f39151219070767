"""The `springtide plan` command."""
