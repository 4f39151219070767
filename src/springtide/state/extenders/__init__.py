"""Calls to third-party scheduler extenders during planning."""
