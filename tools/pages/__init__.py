"""Generators of the documentation index and of the CLI, configuration and metrics references."""
