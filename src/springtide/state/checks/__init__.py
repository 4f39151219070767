"""Checks that a result rests on input that was read and understood."""
