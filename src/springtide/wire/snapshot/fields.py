"""The allowlist of fields that an anonymised snapshot keeps, and what each field holds.

It is derived from the decoders' types, so a field that planning starts to read is kept as well.
"""

from collections.abc import Iterator
from typing import Final

from msgspec import inspect, structs

from springtide.model.scheduler_config import SchedulerConfiguration
from springtide.wire.config.nodegroups import NodeGroupsDocument
from springtide.wire.config.profile_schema import ProfileDocument
from springtide.wire.k8s import capacity_requests, kai, schema
from springtide.wire.k8s.group_topology import PartitionPolicy
from springtide.wire.k8s.hyper_nodes import HyperNodeSpec
from springtide.wire.k8s.kinds import API_KINDS, DECODERS
from springtide.wire.k8s.kueue import config as kueue_config
from springtide.wire.k8s.kueue import gates as kueue_gates
from springtide.wire.k8s.kueue import schema as kueue_schema
from springtide.wire.k8s.kueue.topology import TopologyRequest
from springtide.wire.kubescheduler.defaults import DEFAULT_PLUGINS
from springtide.wire.kubescheduler.go_types import ARGUMENTS
from springtide.wire.snapshot import workloads
from springtide.wire.snapshot.words import API_WORDS, word_set


def _reachable(*roots: object) -> Iterator[object]:
    """Yield the descriptions of these types and of all fields and types inside them."""
    stack: list[object] = [*inspect.multi_type_info(roots)]
    while stack:
        info = stack.pop()
        if isinstance(info, tuple):
            stack.extend(info)
        elif isinstance(info, inspect.Type | inspect.Field):
            yield info
            stack.extend(structs.astuple(info))


_TYPES: Final = tuple(
    _reachable(
        *(decoder.type for decoder in DECODERS.values()),
        # Includes the parts of pods and nodes that are decoded separately.
        *(cls for cls in vars(schema).values() if isinstance(cls, type)),
        *(
            cls
            for cls in vars(kueue_schema).values()
            if isinstance(cls, type) and issubclass(cls, schema.ApiStruct)
        ),
        *ARGUMENTS.values(),
        SchedulerConfiguration,
        NodeGroupsDocument,
        ProfileDocument,
        HyperNodeSpec,
        kai.Spec,
        PartitionPolicy,
        TopologyRequest,
        capacity_requests.RequestSpec,
        capacity_requests.BufferSpec,
        capacity_requests.Status,
    )
)
# Fields that are read without a type, most of them in HAMi's device configuration.
_UNTYPED: Final = word_set("""
    nvidia vnpus configs templates commonWord memory memoryAllocatable memoryCapacity memoryFactor
    resourceName resourceCountName resourceMemoryName resourceMemoryPercentageName resourceCoreName
    resourcePriorityName defaultMemory defaultCores defaultGPUNum overwriteEnv gpuCorePolicy
    superPod hamiVnpuCore aiCore aiCPU knownMigGeometries allowedGeometries models
    amd awsneuron biren cambricon enflame hcu hygon iluvatars kunlun metax mthreads vastai
    resourceVCountName resourceVMemoryName resourceVCoreName resourceNameGCU resourceNameVGCU
    resourceNameDRSGCU resourceNameGCUMemory resourceNameGCUCore
    hamiVnpuMode memoryPerCard sgpuTopologyAware partitionPolicy topology restarts
""")
# Those of disruption budgets and of admission.
_UNTYPED_POLICIES: Final = word_set("""
    percentage disruption budgets nodes reasons schedule rules action onExitCodes onPodConditions
    duration consolidationPolicy consolidateAfter gpu cpu
    serviceAccount serviceAccountName tolerationSeconds activeDeadlineSeconds volumeClaimTemplate
    securityContext privileged allowPrivilegeEscalation capabilities add drop procMount runAsNonRoot
    runAsUser seccompProfile appArmorProfile seLinuxOptions windowsOptions hostProcess
    fsGroup hostPID hostIPC hostUsers hostPath os
""")
_UNUSED: Final = word_set(
    "tlsConfig clientConnection leaderElection message addresses address resourceVersion"
)

ALLOWED: Final = (
    _UNTYPED
    | _UNTYPED_POLICIES
    | workloads.TERMS
    | kueue_gates.FOLLOWED.union(kueue_gates.ASSUMED, kueue_schema.UNMODELLED)
    | {
        info.encode_name
        for info in _TYPES
        if isinstance(info, inspect.Field) and info.default is not schema.UNREAD
    }
) - _UNUSED
ENUMERATED: Final = API_WORDS.union(
    (term for term in workloads.TERMS if term[:1].isupper()),
    (kind.name for kind in API_KINDS),
    ("pod", *kueue_config.FRAMEWORKS.values()),
    (plugin.name for plugin in DEFAULT_PLUGINS),
    (f"{name}Args" for name in ARGUMENTS),
    *(info.values for info in _TYPES if isinstance(info, inspect.LiteralType)),
    *(info.cls for info in _TYPES if isinstance(info, inspect.EnumType)),
)
"""The values that fields other than names and labels keep."""

LABELS: Final = word_set(
    "labels matchLabels nodeSelector selector clusterSelector nodeLabels provisioningClassDetails"
)
SELECTORS: Final = word_set(
    "matchLabels matchExpressions nodeSelectorTerms exactMatch regexMatch labelMatch"
)
QUANTITIES: Final = word_set(
    "capacity allocatable requests limits resources allocatedResources podFixed overhead hard used "
    "deserved capability resource min max default defaultRequest maxLimitRequestRatio minResources "
    "resourceUsage outputs flavors expectedCapacity custom"
)
"""Maps whose keys are resource names, unless they hold further maps."""
AMOUNTS: Final = word_set(
    "value capacity maximumVolumeSize default min max step validValues storage nominalQuota "
    "borrowingLimit lendingLimit total"
)
KEYS: Final = word_set("""
    key topologyKey topologyKeys matchLabelKeys mismatchLabelKeys ignoredTaints labelKey labelKeys
    apiVersion apiGroup resource extendedResourceName ignoredResources resourceName resourceCountName
    resourceMemoryName resourceMemoryPercentageName resourceCoreName resourcePriorityName
    resourceVCountName resourceVMemoryName resourceVCoreName resourceNameGCU resourceNameVGCU
    resourceNameDRSGCU resourceNameGCUMemory resourceNameGCUCore
    coveredResources input multiplyBy excludeResourcePrefixes nodeLabel required preferred
    podSetSliceRequiredTopology gpuType
""")
RESOURCE_LISTS: Final = word_set("managedResources resources deviceClassMappings gpu")
"""Lists whose entries have a resource as their `name`."""
PLUGIN_LISTS: Final = word_set("enabled disabled pluginConfig")
MODELS: Final = word_set("vendor commonWord models hamiVnpuMode")
MODEL_LISTS: Final = word_set("migGeometries allowedGeometries templates")
ATTRIBUTES: Final = word_set("attributes capacity consumedCapacity counters")
"""Maps whose keys name the attributes of DRA devices."""
NAMED: Final = word_set("minTaskMember disruptedPods") | workloads.MAPS
"""Maps whose keys are names."""
