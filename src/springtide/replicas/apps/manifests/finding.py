"""What is wrong with something that is installed, where it stands, and what mends it."""

from enum import StrEnum

import msgspec

from springtide.wire.origin import Origin
from springtide.wire.validation import FieldPath, format_path


class LintRule(StrEnum):
    """What a finding is about, as the documentation calls it."""

    LABELS = "labels"
    GRACE = "grace"
    CONTAINER = "container"
    ACCOUNT = "account"
    PRESTOP = "preStop"
    NAME = "name"
    NAMESPACE = "namespace"
    ORDINALS = "ordinals"
    PORT = "port"
    MAX = "max"
    ZERO = "zero"
    REPLICAS = "replicas"
    ORDER = "order"
    VOLUMES = "volumes"
    UPDATE = "update"
    TWO = "two"
    VERSION = "version"
    FOREIGN = "foreign"
    VALUE = "value"
    SCOPE = "scope"
    SLASH = "slash"
    BOTH = "both"
    TOLERANCE = "tolerance"
    WINDOW = "window"
    CLOSED = "closed"
    OBSERVE = "observe"
    GATE = "gate"
    REACH = "reach"


class ManifestOutput(StrEnum):
    """What a command prints, and so what applying it mends."""

    NOTHING = ""
    OBJECTS = "objects"
    PATCH = "patch"


class LintFinding(msgspec.Struct, frozen=True, kw_only=True):
    """One fault or warning.

    Whoever is about to apply what mends it is only warned.
    """

    rule: LintRule
    origin: Origin
    path: FieldPath
    reason: str
    is_fault: bool = True
    mended_by: ManifestOutput = ManifestOutput.NOTHING

    @property
    def where(self) -> str:
        """Return the path of the field as people write it."""
        return format_path(self.path)

    def stops(self, printed: ManifestOutput) -> bool:
        """Return whether nothing is to be printed because of it."""
        return self.is_fault and (
            printed is ManifestOutput.NOTHING or self.mended_by is not printed
        )

    def __str__(self) -> str:
        return f"{self.origin.fault(self.path, self.reason)} ({self.rule})"


def lint_error(
    origin: Origin,
    rule: LintRule,
    path: FieldPath,
    reason: str,
    *,
    mended_by: ManifestOutput = ManifestOutput.NOTHING,
) -> LintFinding:
    """Return what must not stay so."""
    return LintFinding(rule=rule, origin=origin, path=path, reason=reason, mended_by=mended_by)


def lint_warning(
    origin: Origin,
    rule: LintRule,
    path: FieldPath,
    reason: str,
    *,
    mended_by: ManifestOutput = ManifestOutput.NOTHING,
) -> LintFinding:
    """Return what is rarely meant."""
    return LintFinding(
        rule=rule, origin=origin, path=path, reason=reason, is_fault=False, mended_by=mended_by
    )
