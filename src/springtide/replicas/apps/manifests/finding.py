"""Lint findings and their rules."""

from enum import StrEnum

import msgspec

from springtide.wire.origin import Origin
from springtide.wire.validation import FieldPath, format_path


class LintRule(StrEnum):
    """Rule identifiers, which end the message of a finding."""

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
    SELECTOR = "selector"
    SERVICE = "service"
    NETWORK = "network"
    SERVER = "server"
    COST = "cost"
    RESOURCES = "resources"
    SIGNAL = "signal"
    MESH = "mesh"
    PROXY = "proxy"


class ManifestOutput(StrEnum):
    NOTHING = ""
    OBJECTS = "objects"
    PATCH = "patch"


class LintFinding(msgspec.Struct, frozen=True, kw_only=True):
    """An error (`is_fault`) or a warning.

    `mended_by` is the output that fixes it. When that output is printed, an error becomes a
    warning. So it does with any output if it `may_be_mended_later`, as by kustomize or a webhook.
    """

    rule: LintRule
    origin: Origin
    path: FieldPath
    reason: str
    is_fault: bool = True
    mended_by: ManifestOutput = ManifestOutput.NOTHING
    may_be_mended_later: bool = False

    @property
    def where(self) -> str:
        """The formatted field path."""
        return format_path(self.path)

    def blocks(self, printed: ManifestOutput) -> bool:
        """Return whether this finding blocks the given output."""
        is_excused = self.may_be_mended_later or self.mended_by is printed
        return self.is_fault and (printed is ManifestOutput.NOTHING or not is_excused)

    def __str__(self) -> str:
        return f"{self.origin.error(self.path, self.reason)} ({self.rule})"


def lint_error(
    origin: Origin,
    rule: LintRule,
    path: FieldPath,
    reason: str,
    *,
    fixed_by: ManifestOutput = ManifestOutput.NOTHING,
) -> LintFinding:
    return LintFinding(rule=rule, origin=origin, path=path, reason=reason, mended_by=fixed_by)


def check_error(origin: Origin, rule: LintRule, path: FieldPath, reason: str) -> LintFinding:
    """Return an error of the files as they are, which keeps no object or patch from being printed."""
    return LintFinding(rule=rule, origin=origin, path=path, reason=reason, may_be_mended_later=True)


def lint_warning(
    origin: Origin,
    rule: LintRule,
    path: FieldPath,
    reason: str,
    *,
    fixed_by: ManifestOutput = ManifestOutput.NOTHING,
) -> LintFinding:
    return LintFinding(
        rule=rule, origin=origin, path=path, reason=reason, is_fault=False, mended_by=fixed_by
    )
