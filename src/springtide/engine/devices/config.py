"""Decodes one family's section of HAMi's device configuration.

Unknown keys are ignored, because other components read the same file.
"""

import msgspec

from springtide.base.errors import SpringtideError


class DeviceConfigError(SpringtideError):
    """An invalid field in the device configuration."""

    def __init__(self, field: str, reason: str) -> None:
        super().__init__(f"{field}: {reason[:1].lower()}{reason[1:]}. Correct the value.")


def read_section[ConfigT](section: object, record: type[ConfigT], *, name: str) -> ConfigT:
    """Convert a section to `record`, or raise `DeviceConfigError` naming the field."""
    try:
        return msgspec.convert(section, record)
    except msgspec.ValidationError as error:
        reason, _, path = str(error).partition(" - at `$")
        raise DeviceConfigError(f"{name}{path.rstrip('`')}", reason) from error
