"""The base class of all expected errors. Bugs raise AssertionError instead."""


class SpringtideError(Exception):
    """An error with a message that the user can act on."""
