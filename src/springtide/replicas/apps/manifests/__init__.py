"""Generates the Kubernetes objects for a stateful workload and lints installed ones.

The entry points are `compose`, `patch` and `lint`. This package does no I/O.
"""

from springtide.replicas.apps.manifests.compose import compose, compose_patch
from springtide.replicas.apps.manifests.finding import LintFinding, ManifestOutput
from springtide.replicas.apps.manifests.lint import find_workload, lint
from springtide.replicas.apps.manifests.options import (
    ManifestOptions,
    MissingOptionError,
    ScaleDownBehavior,
    ToleranceFallback,
    resolve_options,
)
from springtide.replicas.apps.manifests.patch import build_patch
from springtide.replicas.apps.manifests.validation import validate_settings

__all__ = [
    "LintFinding",
    "ManifestOptions",
    "ManifestOutput",
    "MissingOptionError",
    "ScaleDownBehavior",
    "ToleranceFallback",
    "build_patch",
    "compose",
    "compose_patch",
    "find_workload",
    "lint",
    "resolve_options",
    "validate_settings",
]
