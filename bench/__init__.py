"""Benchmarks, one per module. Run them with `make bench`."""
