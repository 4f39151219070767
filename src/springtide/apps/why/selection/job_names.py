"""Names of the form `KIND/[NAMESPACE/]NAME`, which can be parsed before any input is read."""

from collections.abc import Iterable
from functools import cache
from typing import Final

from springtide.apps.why.selection.pod_names import is_pod_kind, key_of
from springtide.model.capacity_request import CapacityBuffer, ProvisioningRequest
from springtide.wire.k8s.controllers.table import TABLE
from springtide.wire.k8s.kinds import API_KINDS
from springtide.wire.k8s.metadata import DEFAULT_NAMESPACE

POD_GROUP: Final = "PodGroup"
_SHORT_NAMES: Final = {
    "deploy": "deployment",
    "cj": "cronjob",
    "rs": "replicaset",
    "sts": "statefulset",
    "rc": "replicationcontroller",
    "pg": "podgroup",
    "provreq": "provisioningrequest",
    "cb": "capacitybuffer",
    **{name: row.typed_name for row in TABLE for name in row.short_names},
}


def is_job_name(name: str) -> bool:
    """Return whether a name starts with a kind of workload."""
    return "/" in name and parse_kind(name) is not None


def is_kind(word: str) -> bool:
    """Return whether a word can be the first of `KIND NAME`. No object's name has a capital."""
    if "/" in word:
        return False
    return is_pod_kind(word) or parse_kind(word) is not None or word[:1].isupper()


def job_label(name: str, namespace: str) -> str:
    """Return a name as `kind/namespace/name` in lower case, supposing that it is a job's."""
    prefix, *rest = name.split("/")
    if not rest:
        return name
    kind, _ = parse_kind(name) or (prefix.partition(".")[0], "")
    namespace = "/".join(rest[:-1]) or namespace or DEFAULT_NAMESPACE
    return f"{kind}/{namespace}/{rest[-1]}".lower()


def deployment_namespaces(names: Iterable[str], default: str) -> set[str]:
    """Return the namespaces in which these names may be those of Deployments."""
    namespaces = set()
    for name in names:
        if is_job_name(name):
            may_be_deployment = job_label(name, default).startswith("deployment/")
        else:
            may_be_deployment = not is_pod_kind(name.partition("/")[0])
        if may_be_deployment:
            namespaces.add(namespace_of(name, default))
    return namespaces


@cache
def _kinds() -> dict[str, str]:
    names = {kind.name for kind in API_KINDS if kind.field == "workloads"}
    names |= {POD_GROUP, "CronJob", ProvisioningRequest.kind, CapacityBuffer.kind}
    return {f"{name.lower()}{suffix}": name for name in names for suffix in ("", "s")}


def parse_kind(name: str) -> tuple[str, str] | None:
    """Return the kind, and the API group if the name has one, as in `job.batch/train`."""
    prefix = name.partition("/")[0].lower()
    resource, _, group = _SHORT_NAMES.get(prefix, prefix).partition(".")
    return (_kinds()[resource], group) if resource in _kinds() else None


def namespace_of(name: str, default: str) -> str:
    """Return the namespace of `KIND/NAMESPACE/NAME`, `NAMESPACE/POD`, `KIND/NAME` or `POD`."""
    if is_job_name(name):
        return job_label(name, default).split("/")[1]
    return key_of(name, default).split("/")[-2]
