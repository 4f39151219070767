"""The `springtide groups` command."""
