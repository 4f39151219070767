"""The complete list of API resources read from a live cluster, as a reference for RBAC.

Secrets are never read. ConfigMaps are limited to those of HAMi's and Volcano's schedulers,
Kueue's configuration, MindCluster's health reports and Cluster Autoscaler's status.
"""

from collections.abc import Iterator
from typing import Final

import msgspec
from msgspec.structs import replace

from springtide.base import kueue_keys
from springtide.model.gang import (
    GANG_CONFIG_MAP,
    GANG_STATUS_CONFIG_MAP,
    VOLCANO_NAMESPACE,
    VOLCANO_STATUS_CONFIG_MAP,
)
from springtide.wire.k8s.kinds import API_KINDS, CUSTOM_KINDS, ApiKind
from springtide.wire.k8s.pool_kinds import STATUS_CONFIG_MAPS


class ApiResource(msgspec.Struct, frozen=True, kw_only=True):
    """An API resource. `versions` are in order of preference; discovery adds newer ones.

    There is no result without a resource that `is_essential`. One that `is_optional` depends on a
    CRD or feature gate, so its absence is not reported. With a `namespace`, only that is listed.
    One that `is_dispensable` is left out if its list fails, as while its conversion webhook is down.
    One that `is_local` tells of the jobs of its own namespace, and of others only as their rival.
    """

    kind: str
    plural: str
    group: str = ""
    versions: tuple[str, ...] = ("v1",)
    selector: str = ""
    field_selector: str = ""
    is_essential: bool = False
    is_optional: bool = False
    is_dispensable: bool = False
    is_local: bool = False
    namespace: str = ""

    @property
    def name(self) -> str:
        """Return the qualified name, such as `storageclasses.storage.k8s.io`."""
        return f"{self.plural}.{self.group}" if self.group else self.plural

    def path(self, version: str, namespace: str = "") -> str:
        """Return the collection's URL path, in one namespace or in all."""
        root = f"/apis/{self.group}/{version}" if self.group else f"/api/{version}"
        return (
            f"{root}/namespaces/{namespace}/{self.plural}" if namespace else f"{root}/{self.plural}"
        )


MINDCLUSTER_SELECTORS: Final = ("mx-consumer-cim=true", "mx-consumer-volcano=true")
VOLCANO_CONFIG_MAP: Final = "volcano-scheduler-configmap"
HAMI_SELECTOR: Final = "app.kubernetes.io/component=hami-scheduler"
"""The label on the scheduler's ConfigMaps in any release of HAMi's chart."""
_LOCAL_FIELDS: Final = frozenset({"pods", "workloads", "quotas", "pod_groups", "kueue"})
_LOCAL_KINDS: Final = frozenset({"LimitRange", "PersistentVolumeClaim"})


def resources_of(kind: ApiKind) -> tuple[ApiResource, ...]:
    """Return the list requests for a kind."""
    is_custom = kind.key in CUSTOM_KINDS or (
        "." in kind.group and not kind.group.endswith(".k8s.io")
    )
    resource = ApiResource(
        kind=kind.name,
        plural=kind.plural or kind.name.lower() + ("es" if kind.name.endswith("s") else "s"),
        group=kind.group,
        versions=kind.versions,
        is_essential=kind.listing == "essential",
        is_optional=is_custom or kind.is_gated,
        is_dispensable=kind.key in CUSTOM_KINDS and kind.listing == "report",
        is_local=kind.is_namespaced and (kind.field in _LOCAL_FIELDS or kind.name in _LOCAL_KINDS),
    )
    if kind.name != "ConfigMap":
        return (resource,)
    labels = (HAMI_SELECTOR, *MINDCLUSTER_SELECTORS)
    statuses = *STATUS_CONFIG_MAPS, GANG_STATUS_CONFIG_MAP, VOLCANO_STATUS_CONFIG_MAP
    names = (*statuses, VOLCANO_CONFIG_MAP, GANG_CONFIG_MAP, kueue_keys.CONFIG_MAP)
    return (
        *(replace(resource, selector=label) for label in labels),
        *(replace(resource, field_selector=f"metadata.name={name}") for name in names),
    )


def _listed(*listings: str) -> tuple[ApiResource, ...]:
    return tuple(
        api for kind in API_KINDS if kind.listing in listings for api in resources_of(kind)
    )


RESOURCES: Final = _listed("essential", "always", "queued", "report")
QUEUED_WORKLOADS: Final = _listed("queued")
"""Workloads that can wait for capacity without having any pod."""
REPORT_RESOURCES: Final = _listed("report")
"""Resources that the reports read, and that informers do not watch by default."""
KUEUE_RESOURCES: Final = tuple(
    resource
    for resource in RESOURCES
    if resource.group == kueue_keys.GROUP
    or resource.field_selector.endswith(f"={kueue_keys.CONFIG_MAP}")
)
"""Kueue's objects and configuration, which the autoscaler watches as well."""
KUEUE_QUOTAS: Final = tuple(
    api for api in KUEUE_RESOURCES if api.kind in {"ClusterQueue", "Cohort", "Workload"}
)
"""`gang run` watches these to know which team is above its share."""
GANG_SETTINGS: Final = next(
    api for api in RESOURCES if api.field_selector.endswith(f"={GANG_CONFIG_MAP}")
)
"""The autoscaler watches these to place a job as the gang scheduler will."""
PODS: Final = next(api for api in RESOURCES if api.kind == "Pod")
JOBS: Final = next(api for api in QUEUED_WORKLOADS if (api.group, api.kind) == ("batch", "Job"))
"""The autoscaler watches these to know which pods it may evict."""
_BY_KIND: Final = {resource.kind: resource for resource in REPORT_RESOURCES}
PROVISIONING_REQUESTS: Final = _BY_KIND["ProvisioningRequest"]
CAPACITY_BUFFERS: Final = _BY_KIND["CapacityBuffer"]
TEMPLATE_RESOURCES: Final = (_BY_KIND["PodTemplate"], _BY_KIND["LimitRange"])
"""What the pods of requests and buffers are made from."""
EVENTS: Final = ApiResource(kind="Event", plural="events")
"""Never listed in full: a report asks for those of pods that have not started."""
FILE_ONLY_KINDS: Final = frozenset(kind.key for kind in API_KINDS if kind.listing == "never")


def gang_resources(namespace: str) -> Iterator[ApiResource]:
    """Yield the gang scheduler's settings and status, in namespaces where no tenant can write them."""
    for name, trusted in (
        (GANG_CONFIG_MAP, namespace),
        (GANG_STATUS_CONFIG_MAP, namespace),
        (VOLCANO_STATUS_CONFIG_MAP, VOLCANO_NAMESPACE),
    ):
        selector = f"metadata.name={name},metadata.namespace={trusted}"
        yield replace(GANG_SETTINGS, field_selector=selector)


def own_resources(namespace: str) -> list[ApiResource]:
    """Return the resources that tell of a namespace's own jobs. An empty one means all."""
    return [replace(item, namespace=namespace) for item in RESOURCES if item.is_local]


def planning_resources() -> tuple[ApiResource, ...]:
    """Return the resources that affect a plan."""
    return RESOURCES
