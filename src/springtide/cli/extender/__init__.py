"""The `springtide extender` command."""
