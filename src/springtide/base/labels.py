"""Validation of label keys and values.

A key is a name with an optional DNS prefix, such as `example.com/role`; a value may be empty.
Messages match the Kubernetes API, because clients compare them.
"""

import re
from typing import Final

NAME_BYTES_MAX: Final = 63
PREFIX_BYTES_MAX: Final = 253
VALUE_BYTES_MAX: Final = 63

_NAME_FORMAT: Final = "([A-Za-z0-9][-A-Za-z0-9_.]*)?[A-Za-z0-9]"
_VALUE_FORMAT: Final = f"({_NAME_FORMAT})?"
_DNS_LABEL_FORMAT: Final = "[a-z0-9]([-a-z0-9]*[a-z0-9])?"
_SUBDOMAIN_FORMAT: Final = rf"{_DNS_LABEL_FORMAT}(\.{_DNS_LABEL_FORMAT})*"

_NAME: Final = re.compile(_NAME_FORMAT)
_VALUE: Final = re.compile(_VALUE_FORMAT)
_SUBDOMAIN: Final = re.compile(_SUBDOMAIN_FORMAT)

_NAME_ERROR: Final = (
    "must consist of alphanumeric characters, '-', '_' or '.', and must start and end with an "
    "alphanumeric character (e.g. 'MyName',  or 'my.name',  or '123-abc', "
    f"regex used for validation is '{_NAME_FORMAT}')"
)
_KEY_ERROR: Final = (
    f"a valid label key {_NAME_ERROR} with an optional DNS subdomain prefix and '/' "
    "(e.g. 'example.com/MyName')"
)
_VALUE_ERROR: Final = (
    "a valid label must be an empty string or consist of alphanumeric characters, '-', '_' or '.', "
    "and must start and end with an alphanumeric character (e.g. 'MyValue',  or 'my_value',  "
    f"or '12345', regex used for validation is '{_VALUE_FORMAT}')"
)
_SUBDOMAIN_ERROR: Final = (
    "a lowercase RFC 1123 subdomain must consist of lower case alphanumeric characters, '-' or '.', "
    "and must start and end with an alphanumeric character (e.g. 'example.com', "
    f"regex used for validation is '{_SUBDOMAIN_FORMAT}')"
)


def is_subdomain(name: str) -> bool:
    """Return whether the name is an RFC 1123 subdomain, as most object names must be."""
    return len(name) <= PREFIX_BYTES_MAX and _SUBDOMAIN.fullmatch(name) is not None


def label_key_errors(key: str) -> tuple[str, ...]:
    prefix, slash, name = key.rpartition("/")
    if "/" in prefix:
        return (_KEY_ERROR,)
    prefix_errors = _prefix_errors(prefix) if slash else ()
    return (
        *(f"prefix part {error}" for error in prefix_errors),
        *(f"name part {error}" for error in _name_errors(name)),
    )


def label_value_errors(value: str) -> tuple[str, ...]:
    errors = []
    if _byte_count(value) > VALUE_BYTES_MAX:
        errors.append(f"must be no more than {VALUE_BYTES_MAX} bytes")
    if _VALUE.fullmatch(value) is None:
        errors.append(_VALUE_ERROR)
    return tuple(errors)


def _prefix_errors(prefix: str) -> tuple[str, ...]:
    if not prefix:
        return ("must be non-empty",)
    errors = []
    if _byte_count(prefix) > PREFIX_BYTES_MAX:
        errors.append(f"must be no more than {PREFIX_BYTES_MAX} bytes")
    if _SUBDOMAIN.fullmatch(prefix) is None:
        errors.append(_SUBDOMAIN_ERROR)
    return tuple(errors)


def _name_errors(name: str) -> tuple[str, ...]:
    errors = []
    if not name:
        errors.append("must be non-empty")
    elif _byte_count(name) > NAME_BYTES_MAX:
        errors.append(f"must be no more than {NAME_BYTES_MAX} bytes")
    if _NAME.fullmatch(name) is None:
        errors.append(_NAME_ERROR)
    return tuple(errors)


def _byte_count(text: str) -> int:
    # A lone surrogate cannot come from valid JSON, but must not make validation fail.
    return len(text.encode("utf-8", "surrogatepass"))
