"""Undoes what the servers that are gone have written. The chart runs it as a hook."""
