"""What admission reads from an input: pod templates, and the objects that govern new pods."""

from collections.abc import Mapping
from typing import Final, NamedTuple

import msgspec

from springtide.base.patterns import lazy_pattern
from springtide.model.kubernetes_version import NEWEST
from springtide.model.pod import Pod, PodSpec
from springtide.model.problem import InputProblem
from springtide.model.quotas import QuotaScope
from springtide.model.storage import VolumeClaim
from springtide.wire.k8s.class_admission import ResolvedPriority, ResolvedRuntime
from springtide.wire.k8s.limit_ranges import LimitRule

DENIED: Final = "would be denied at admission"
ABSENT: Final = "does not exist; create it"
"""Is in each denial for want of an object."""
NOT_STARTED: Final = "would not start"
"""Begins the rejection of a manifest that the API server accepts, and its operator does not run."""
JOB_HAS_ENDED: Final = "a Job of this name has ended, and does not run again; delete it first"
CREATED_LATE: Final = "springtide.io/created-late"
"""An annotation on a planned pod that is created after the other planned ones. It is never stored."""
_GENERATED: Final = lazy_pattern(r"new[0-9]*$")


class ManifestTemplate(msgspec.Struct, frozen=True, kw_only=True, cache_hash=True):
    """A pod as its author or its controller submits it; equal pods share one template.

    - `path`: the template's field in its workload; empty for a bare pod.
    - `origins`: as those of a `WorkloadRole`.
    - `spec_json`: the spec with all of its fields, of which `spec` has those for scheduling.
    - `error`: why the API server would reject the workload or the pod's name.
    - `deadlock`: why its controller never submits it.
    - `is_stored`: the API server has accepted the workload.
    - `is_custom`: an operator completes the template.
    - `claims`: the claim templates of its workload.
    """

    namespace: str
    path: str = ""
    origins: tuple[tuple[str, str], ...] = ()
    labels: tuple[tuple[str, str], ...] = ()
    annotations: tuple[tuple[str, str], ...] = ()
    spec: PodSpec
    spec_json: bytes
    error: str = ""
    deadlock: str = ""
    is_stored: bool = False
    is_custom: bool = False
    claims: tuple[VolumeClaim, ...] = ()

    @property
    def names_node(self) -> bool:
        """Return whether the spec may have a `nodeName`, without decoding it."""
        return b'"nodeName"' in self.spec_json

    @property
    def spec_path(self) -> str:
        return f"{self.path}.spec".lstrip(".")


class AdmissionObjects(msgspec.Struct, frozen=True, kw_only=True):
    """The objects that admission plugins read. Namespaced ones are keyed by `namespace/name`.

    - `complete_kinds`: kinds of which the input shows the cluster's objects, so that one that is
      absent does not exist. ServiceAccounts are complete per namespace: `ServiceAccount/namespace`.
    - `unapplied`: the objects given as manifests, by display name.
    - `runtime_users`: the RuntimeClass of each stored pod spec that has one.
    - `platforms`: those of `platforms.py` that the input shows.
    - `quota_scopes`: the scopes of all ResourceQuotas, each with its namespace.
    - `kubernetes_minor`: the version of the newest node.
    """

    priorities: Mapping[str, ResolvedPriority] = {}
    runtimes: Mapping[str, ResolvedRuntime] = {}
    limit_ranges: Mapping[str, tuple[LimitRule, ...]] = {}
    namespaces: Mapping[str, Mapping[str, str]] = {}
    namespace_annotations: Mapping[str, Mapping[str, str]] = {}
    terminating_namespaces: frozenset[str] = frozenset()
    service_accounts: frozenset[str] = frozenset()
    complete_kinds: frozenset[str] = frozenset()
    unapplied: frozenset[str] = frozenset()
    runtime_users: Mapping[PodSpec, str] = {}
    platforms: frozenset[str] = frozenset()
    quota_scopes: frozenset[tuple[str, QuotaScope]] = frozenset()
    kubernetes_minor: int = 0

    def updated(self, other: AdmissionObjects) -> AdmissionObjects:
        """Return these objects after `other` has been applied."""
        merged = {
            name: getattr(self, name) | getattr(other, name) for name in self.__struct_fields__
        }
        merged["kubernetes_minor"] = max(self.kubernetes_minor, other.kubernetes_minor)
        for field in ("namespaces", "namespace_annotations"):
            merged[field] |= {
                name: {**getattr(self, field).get(name, {}), **entries}
                for name, entries in getattr(other, field).items()
            }
        return AdmissionObjects(**merged)


class ManifestObject(msgspec.Struct, frozen=True, kw_only=True):
    """An object that is to be applied, with its namespace. `label` is its display name.

    One that `is_beside_nodes`, in their file or directory, may as well describe the cluster.
    `hook` has the events at which Helm or Argo CD creates it apart from its release.
    """

    api_version: str
    label: str
    source: str
    json: bytes
    is_beside_nodes: bool = False
    hook: frozenset[str] = frozenset()

    @property
    def kind(self) -> str:
        return self.label.partition("/")[0]

    @property
    def namespace(self) -> str:
        return self.label.partition("/")[2].rpartition("/")[0]


class Applying(msgspec.Struct, frozen=True):
    """Which `reading` to take where an applier is unknown, and what a dry run has `returned`, by label."""

    reading: int = 0
    returned: Mapping[str, bytes] = {}


class WorkloadPatch(NamedTuple):
    """An update: a server-side apply by a field `manager`, or else a JSON merge patch."""

    manager: str
    json: bytes
    is_by_helm: bool = False


class WorkloadRequest(msgspec.Struct, frozen=True, kw_only=True):
    """A manifest to submit to the collection at `path`. If its `name` is taken, it is a `patch`.

    One without a patch takes the place of the stored object.
    """

    path: str
    name: str
    json: bytes
    patch: WorkloadPatch | None


class DryRunResult(msgspec.Struct, frozen=True):
    """The JSON of the object that the API server would store, or else its reason for rejecting it.

    With `is_forbidden`, the user may not submit it.
    """

    json: bytes = b""
    rejection: str = ""
    is_forbidden: bool = False


class ApiAdmission(msgspec.Struct, frozen=True, kw_only=True):
    """The input and outcome of the API server's admission. Pods are keyed by `namespace/name`.

    `claim_suffixes` end the names of a pod's claims from templates. `server_admitted` pods have been
    through the cluster's own plugins and webhooks. `rejections` say why one of the `submitted`
    objects cannot be applied, and `patches` how it updates the stored one, by its label.
    """

    objects: AdmissionObjects = AdmissionObjects()
    templates: Mapping[str, ManifestTemplate] = {}
    claim_suffixes: Mapping[str, str] = {}
    submitted: tuple[ManifestObject, ...] = ()
    rejections: Mapping[str, str] = {}
    patches: Mapping[str, WorkloadPatch] = {}
    denials: Mapping[str, str] = {}
    server_admitted: frozenset[str] = frozenset()
    notes: tuple[str, ...] = ()
    problems: tuple[InputProblem, ...] = ()

    def doubt_about(self, label: str) -> str:
        """Return why a rejection may not hold, or ''. A later release may have added the field."""
        rejection = self.rejections.get(label, "")
        if self.objects.kubernetes_minor <= NEWEST or not rejection.startswith("unknown field"):
            return ""
        return (
            f"Kubernetes 1.{NEWEST} would reject it, but the cluster is newer: {rejection}. "
            "Check it with --server-dry-run."
        )


def object_of(pod: Pod) -> str:
    """Return the display name of the workload of a new pod, or of the pod itself."""
    return f"{pod.owner.kind}/{pod.namespace}/{pod.owner.name}" if pod.owner else f"Pod/{pod.key}"


def submitted_labels(pod: Pod) -> tuple[str, ...]:
    """Return the labels that the manifest of a new pod may have, also with a `generateName`."""
    labels = object_of(pod), f"Pod/{pod.key}"
    return (*labels, *(_GENERATED.sub("", label) for label in labels))
