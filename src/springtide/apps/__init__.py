"""Applications: each package composes the engine and I/O into one command or server."""
