"""The `springtide headroom` command."""
