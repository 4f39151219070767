"""Reads the price file and the discounts that a command is given, and warns of unused rows."""

import sys

from msgspec.structs import replace

from springtide.base.escaping import escape_controls
from springtide.cli.flags import Flags
from springtide.cli.output.formats import DisplayFlags
from springtide.cli.output.stderr import write_error
from springtide.edge.files import read_file
from springtide.model.prices import PriceSettings
from springtide.state.reporting.prices import PriceList
from springtide.wire.documents import DecodedInput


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


class PriceWarnings:
    """Prints each warning about the price file once, however often the cluster is read."""

    def __init__(self) -> None:
        self._printed: set[str] = set()

    def check(self, decoded: DecodedInput) -> None:
        """Warn of the rows that match nothing in an input whose groups are resolved."""
        for note in PriceList.of(decoded).notes():
            if note not in self._printed:
                self._printed.add(note)
                write_error(f"Warning: {escape_controls(note)}")


def warn_of_unused_prices(decoded: DecodedInput, display: DisplayFlags) -> None:
    """Warn beside output that a program reads. A table has the same text among its notes."""
    if display.output not in {"table", "wide"}:
        PriceWarnings().check(decoded)
