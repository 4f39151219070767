"""Reads the price file and the discounts that a command is given."""

import sys

from msgspec.structs import replace

from springtide.cli.flags import Flags
from springtide.edge.files import read_file
from springtide.model.prices import PriceSettings


class PriceFlags(Flags, frozen=True):
    """The values of `price_options`."""

    prices: str | None = None
    discount: float = 0.0
    spot_discount: float | None = None

    def to_settings(self) -> PriceSettings:
        """Return the value of `DecodedInput.prices`. Raises `FileError` or `DocumentError`."""
        settings = PriceSettings()
        if self.prices is not None:
            from springtide.wire.config.price_file import read_price_file  # noqa: PLC0415 - rarely needed

            settings = read_price_file(read_file(self.prices, sys.stdin.buffer, is_lazy=True))
        return replace(settings, discount=self.discount, spot_discount=self.spot_discount)
