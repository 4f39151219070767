"""Field validation errors with kube-scheduler's messages."""

from collections.abc import Iterator, Sequence
from typing import Final

import msgspec

from springtide.base.labels import label_key_errors
from springtide.base.selectors import field_errors
from springtide.model.plugin_arguments import Duration
from springtide.wire.validation import FieldPath, format_path


class ConfigViolation(msgspec.Struct, frozen=True, kw_only=True):
    """An invalid field; `text` starts with the path."""

    path: FieldPath
    text: str

    @property
    def reason(self) -> str:
        """Return the text without the path."""
        return self.text.removeprefix(f"{format_path(self.path)}: ")


Violations = Iterator[ConfigViolation]

_REQUIRED: Final = "Required value"


def invalid(path: FieldPath, value: str | int | Duration, reason: str) -> ConfigViolation:
    formatted = str(value) if isinstance(value, int) else field_errors.go_quote(str(value))
    return make_violation(path, f"Invalid value: {formatted}: {reason}")


def unsupported(path: FieldPath, value: str, supported: Sequence[str]) -> ConfigViolation:
    return ConfigViolation(
        path=path, text=field_errors.unsupported(format_path(path), value, supported)
    )


def required(path: FieldPath, reason: str = "") -> ConfigViolation:
    return make_violation(path, f"{_REQUIRED}: {reason}" if reason else _REQUIRED)


def duplicate(path: FieldPath, value: str) -> ConfigViolation:
    return make_violation(path, f"Duplicate value: {field_errors.go_quote(value)}")


def forbidden(path: FieldPath, reason: str) -> ConfigViolation:
    return make_violation(path, f"Forbidden: {reason}")


def make_violation(path: FieldPath, message: str) -> ConfigViolation:
    return ConfigViolation(path=path, text=f"{format_path(path)}: {message}")


def validate_label_name(path: FieldPath, name: str) -> Violations:
    return (invalid(path, name, error) for error in label_key_errors(name))
