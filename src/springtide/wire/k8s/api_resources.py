"""The complete list of API resources read from a live cluster, as a reference for RBAC.

Secrets and Events are never read. ConfigMaps are limited to those of HAMi's and Volcano's
schedulers, MindCluster's health reports and Cluster Autoscaler's status.
"""

from typing import Final

import msgspec

from springtide.wire.k8s.controllers.table import RUNTIME_KINDS, TABLE
from springtide.wire.k8s.kinds import is_supported_kind
from springtide.wire.k8s.pool_kinds import STATUS_CONFIG_MAPS, is_pool_kind


class ApiResource(msgspec.Struct, frozen=True, kw_only=True):
    """An API resource. `versions` are in order of preference; discovery adds newer ones.

    There is no result without a resource that `is_essential`. One that `is_optional` depends on a
    CRD or feature gate, so its absence is not reported.
    """

    kind: str
    plural: str
    group: str = ""
    versions: tuple[str, ...] = ("v1",)
    selector: str = ""
    field_selector: str = ""
    is_essential: bool = False
    is_optional: bool = False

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


STORAGE: Final = "storage.k8s.io"
CLAIMS: Final = "resource.k8s.io"
CLAIM_VERSIONS: Final = ("v1", "v1beta2", "v1beta1")
SPRINGTIDE_GROUP: Final = "springtide.io"
MINDCLUSTER_SELECTORS: Final = ("mx-consumer-cim=true", "mx-consumer-volcano=true")
VOLCANO_CONFIG_MAP: Final = "volcano-scheduler-configmap"
HAMI_SELECTOR: Final = "app.kubernetes.io/component=hami-scheduler"
"""The label on the scheduler's ConfigMaps in any release of HAMi's chart."""


def _custom(group: str, kind: str, versions: tuple[str, ...]) -> ApiResource:
    plural = kind.lower() + ("es" if kind.endswith("s") else "s")
    return ApiResource(kind=kind, plural=plural, group=group, versions=versions, is_optional=True)


QUEUED_WORKLOADS: Final = (
    *(_custom(row.group, row.kind, row.versions) for row in TABLE),
    ApiResource(kind="Job", plural="jobs", group="batch"),
)
"""Workloads that can wait for capacity without having any pod."""

REPORT_RESOURCES: Final = (
    ApiResource(kind="LimitRange", plural="limitranges"),
    ApiResource(kind="ServiceAccount", plural="serviceaccounts"),
    *(
        _custom("kueue.x-k8s.io", kind, ("v1beta2", "v1beta1"))
        for kind in ("LocalQueue", "ClusterQueue", "Workload")
    ),
    _custom("autoscaling.x-k8s.io", "ProvisioningRequest", ("v1", "v1beta1")),
    _custom("autoscaling.x-k8s.io", "CapacityBuffer", ("v1beta1", "v1alpha1")),
    _custom("machine.openshift.io", "MachineSet", ("v1beta1",)),
    _custom("cloud.google.com", "ComputeClass", ("v1",)),
    _custom("karpenter.k8s.aws", "EC2NodeClass", ("v1", "v1beta1")),
)
"""Resources that the reports read, and that no controller watches."""

RESOURCES: Final = (
    ApiResource(kind="Node", plural="nodes", is_essential=True),
    ApiResource(kind="Pod", plural="pods", is_essential=True),
    ApiResource(kind="Namespace", plural="namespaces"),
    ApiResource(kind="ResourceQuota", plural="resourcequotas"),
    ApiResource(kind="Service", plural="services"),
    ApiResource(kind="ReplicationController", plural="replicationcontrollers"),
    ApiResource(kind="ReplicaSet", plural="replicasets", group="apps"),
    ApiResource(kind="StatefulSet", plural="statefulsets", group="apps"),
    ApiResource(kind="DaemonSet", plural="daemonsets", group="apps"),
    *QUEUED_WORKLOADS,
    *(_custom(group, kind, ("v1alpha1",)) for group, kind in RUNTIME_KINDS),
    ApiResource(kind="PriorityClass", plural="priorityclasses", group="scheduling.k8s.io"),
    ApiResource(kind="RuntimeClass", plural="runtimeclasses", group="node.k8s.io"),
    ApiResource(kind="PodDisruptionBudget", plural="poddisruptionbudgets", group="policy"),
    ApiResource(kind="PersistentVolumeClaim", plural="persistentvolumeclaims"),
    ApiResource(kind="PersistentVolume", plural="persistentvolumes"),
    ApiResource(kind="StorageClass", plural="storageclasses", group=STORAGE),
    ApiResource(kind="CSINode", plural="csinodes", group=STORAGE),
    ApiResource(kind="CSIDriver", plural="csidrivers", group=STORAGE),
    ApiResource(kind="CSIStorageCapacity", plural="csistoragecapacities", group=STORAGE),
    ApiResource(kind="VolumeAttachment", plural="volumeattachments", group=STORAGE),
    ApiResource(
        kind="ResourceClaim", plural="resourceclaims", group=CLAIMS, versions=CLAIM_VERSIONS
    ),
    ApiResource(
        kind="ResourceClaimTemplate",
        plural="resourceclaimtemplates",
        group=CLAIMS,
        versions=CLAIM_VERSIONS,
    ),
    ApiResource(
        kind="ResourceSlice", plural="resourceslices", group=CLAIMS, versions=CLAIM_VERSIONS
    ),
    ApiResource(kind="DeviceClass", plural="deviceclasses", group=CLAIMS, versions=CLAIM_VERSIONS),
    ApiResource(
        kind="Workload",
        plural="workloads",
        group="scheduling.k8s.io",
        versions=("v1alpha1",),
        is_optional=True,
    ),
    ApiResource(
        kind="PodGroup",
        plural="podgroups",
        group="scheduling.k8s.io",
        versions=("v1beta1", "v1alpha3", "v1alpha2", "v1alpha1"),
        is_optional=True,
    ),
    ApiResource(
        kind="PodGroup",
        plural="podgroups",
        group="scheduling.x-k8s.io",
        versions=("v1alpha1",),
        is_optional=True,
    ),
    ApiResource(
        kind="PodGroup",
        plural="podgroups",
        group="scheduling.volcano.sh",
        versions=("v1beta1",),
        is_optional=True,
    ),
    _custom("scheduling.volcano.sh", "Queue", ("v1beta1",)),
    ApiResource(
        kind="DeviceTaintRule",
        plural="devicetaintrules",
        group=CLAIMS,
        versions=("v1", "v1beta2", "v1alpha3"),
        is_optional=True,
    ),
    *(
        ApiResource(kind="ConfigMap", plural="configmaps", selector=label)
        for label in (HAMI_SELECTOR, *MINDCLUSTER_SELECTORS)
    ),
    *(
        ApiResource(kind="ConfigMap", plural="configmaps", field_selector=f"metadata.name={name}")
        for name in (*STATUS_CONFIG_MAPS, VOLCANO_CONFIG_MAP)
    ),
    *REPORT_RESOURCES,
    _custom("karpenter.sh", "NodePool", ("v1", "v1beta1")),
    _custom("cluster.x-k8s.io", "MachineDeployment", ("v1beta2", "v1beta1")),
    _custom("cluster.x-k8s.io", "MachinePool", ("v1beta2", "v1beta1")),
    ApiResource(
        kind="NodeGroups",
        plural="nodegroups",
        group=SPRINGTIDE_GROUP,
        versions=("v1alpha1",),
        is_optional=True,
    ),
    ApiResource(
        kind="DeviceProfile",
        plural="deviceprofiles",
        group=SPRINGTIDE_GROUP,
        versions=("v1alpha1",),
        is_optional=True,
    ),
)

FILE_ONLY_KINDS: Final = frozenset({("apps", "Deployment")})
"""Kinds that are not listed in a live cluster, where their ReplicaSets represent them."""


def planning_resources() -> tuple[ApiResource, ...]:
    """Return the resources that affect a plan."""
    return tuple(
        resource
        for resource in RESOURCES
        if is_supported_kind(resource.group, resource.kind)
        or is_pool_kind(resource.group, resource.kind)
        or resource in REPORT_RESOURCES
        or resource.group == SPRINGTIDE_GROUP
        or resource.kind == "ConfigMap"
    )
