"""What is under way."""


def under_way(*_: object) -> object:
    return None
