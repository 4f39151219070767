"""Lists, chooses and runs the slow checks of tests/parts.toml."""
