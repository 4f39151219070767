"""Read the table of situations and the exit codes of `why`."""

import msgspec

from tests.compat.harness.files import SUITE

NOT_HELD = "-"


class Row(msgspec.Struct, frozen=True, kw_only=True):
    situation: str
    form: str
    release: str
    cells: dict[str, int]

    @property
    def check(self) -> str:
        return f"why: {self.situation}, {self.form}"


def read_rows() -> list[Row]:
    text = (SUITE / "fixtures/why-exit-codes.txt").read_text()
    header, *lines = (line.split() for line in text.splitlines() if line and line[0] != "#")
    rows = []
    for situation, form, release, *values in lines:
        pairs = zip(header[3:], values, strict=True)
        cells = {column: int(value) for column, value in pairs if value != NOT_HELD}
        rows.append(Row(situation=situation, form=form, release=release, cells=cells))
    return rows
