"""The list of slow checks. The head of tests/parts.toml explains the fields."""

from pathlib import Path
from typing import Annotated, Final

import msgspec

ROOT: Final = Path(__file__).resolve().parents[2]
LIST: Final = ROOT / "tests/parts.toml"
MINUTES_MAX: Final = 30


class Part(msgspec.Struct, frozen=True, kw_only=True, forbid_unknown_fields=True):
    name: str
    checks: str
    command: str
    minutes: Annotated[int, msgspec.Meta(ge=1, le=MINUTES_MAX)]
    covers: tuple[str, ...] = ()
    needs: tuple[str, ...] = ()
    peers: tuple[str, ...] = ()
    nightly: bool = False

    @property
    def covered_prefixes(self) -> tuple[str, ...]:
        return tuple(path.replace("~/", "src/springtide/") for path in self.covers)


class PartsError(Exception):
    """A mistake in the list or on the command line."""


def read_parts(path: Path = LIST) -> list[Part]:
    try:
        tables = msgspec.toml.decode(path.read_bytes(), type=dict[str, dict[str, object]])
    except msgspec.DecodeError as error:
        raise PartsError(f"{path.name}: {error}") from None
    parts = []
    for name, fields in tables.items():
        try:
            parts.append(msgspec.convert(fields | {"name": name}, Part))
        except msgspec.ValidationError as error:
            message = f"{path.name}: [{name}]: {error}. The head of that file lists the fields."
            raise PartsError(message) from None
    return parts
