"""Persists the last applied generation, so that older ones are rejected after a restart."""

from pathlib import Path
from typing import Final

import msgspec

from springtide.base.errors import SpringtideError
from springtide.edge import files

NAME: Final = "applied.json"


class GenerationFileError(SpringtideError):
    """The generation file exists but cannot be read."""


class _Document(msgspec.Struct, frozen=True):
    generation: int


class GenerationFile:
    def __init__(self, directory: Path) -> None:
        self._path = directory / NAME

    def read(self) -> int:
        """Return the generation, or 0 if there is no file; raises GenerationFileError."""
        try:
            return msgspec.json.decode(self._path.read_bytes(), type=_Document).generation
        except FileNotFoundError:
            return 0
        except (OSError, msgspec.DecodeError) as error:
            raise GenerationFileError(
                f"{self._path} cannot be read: {error}. Remove it if older generations are safe "
                "to apply."
            ) from error

    def write(self, generation: int) -> None:
        files.write(str(self._path), msgspec.json.encode(_Document(generation)))
