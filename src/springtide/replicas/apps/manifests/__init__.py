"""The Kubernetes objects of a workload whose replicas are decided: composed from its configuration, and lint.

One module an object: `autoscaler`, `rights`, `disruption`, `monitor`, `rules` (with `alerts` as its data),
`registration`, and `patch` for the workload itself; `compose` puts them in order. `choices` is what an operator
may choose beside the configuration, and `demands` what must be said. `lint` holds what is installed against
it: `lint_workload` and `lint_pods` a StatefulSet or Deployment, `lint_autoscaler` an autoscaler. Nothing here
reads or writes anything.
"""

from springtide.replicas.apps.manifests.compose import compose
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
    "find_workload",
    "lint",
    "resolve_options",
    "validate_settings",
]
