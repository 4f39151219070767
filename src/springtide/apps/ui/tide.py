"""Devices over time."""


class TideHistory:
    def observe(self, *_: object) -> object:
        return None
