"""The allowlist of words that an anonymised snapshot keeps. All other text is replaced."""

import ipaddress
import re
from functools import lru_cache
from typing import Final

from springtide.base.annotations import AVOIDED_CARDS, STOCK_PLUGIN_ONLY
from springtide.model.accelerators import DRIVER_RESOURCES
from springtide.model.gang_job import CHECKPOINT_ANNOTATION
from springtide.model.mig_config import MIG_STATE
from springtide.model.node_labels import GKE_RESERVATION
from springtide.model.notebooks import JUPYTERHUB_COMPONENT, KUBEFLOW_LABELS
from springtide.model.prices import CAPACITY_LABELS
from springtide.wire.k8s.helm_hooks import ARGO_PHASES, ARGO_POLICIES, HOOK_KEYS
from springtide.wire.snapshot import npu_words, workloads


def word_set(text: str) -> frozenset[str]:
    """Return the words of a text that lists them with spaces between."""
    return frozenset(text.split())


WELL_KNOWN: Final = (
    workloads.NAMES
    | npu_words.NAMES
    | {*DRIVER_RESOURCES, JUPYTERHUB_COMPONENT}
    | word_set("""
    default kubernetes kube-system kube-public kube-node-lease system-node-critical
    system-cluster-critical default-scheduler hami-scheduler volcano scheduler-plugins-scheduler
    gke.io/default-scheduler gke.io/optimize-utilization-scheduler springtide-gang kai-scheduler
    runai-scheduler yunikorn kueue.x-k8s.io/admission kueue.x-k8s.io/topology
    kubernetes.io/job-controller
    kueue.x-k8s.io/multikueue kueue.x-k8s.io/provisioning-request kueue-system
    kueue.x-k8s.io/capacity-buffer
    buffer.x-k8s.io/active-capacity default-queue preemptible non-preemptible
    springtide hami-device-plugin hami-ascend-device-plugin
    privileged baseline restricted latest
    linux windows amd64 arm64 ppc64le s390x riscv64 virtual-kubelet
    true false True False TRUE FALSE on off yes no ignore success failed allocating on-completion
    binpack spread numa mutex topology-aware hami-core mig mps time-sharing rbd root
    online offline best-effort fixed-share burst-share die card
    filter prioritize bind preempt string int bool version metadata.name * 0.0.0.0 :: 127.0.0.1 ::1
    mig.nvidia.com resource.kubernetes.io
    kubernetes.io/no-provisioner ebs.csi.aws.com pd.csi.storage.gke.io disk.csi.azure.com
    ebs.csi.eks.amazonaws.com file.csi.azure.com cinder.csi.openstack.org csi.vsphere.vmware.com
    diskplugin.csi.alibabacloud.com rancher.io/local-path kubernetes.io/aws-ebs kubernetes.io/gce-pd
    kubernetes.io/azure-disk kubernetes.io/azure-file kubernetes.io/cinder kubernetes.io/vsphere-volume
""")
)
"""Kept everywhere, also as names and label values."""

API_WORDS: Final = word_set("""
    Pending Running Succeeded Failed Unknown Complete Completed Suspended SuccessCriteriaMet
    FailureTarget Active Terminating NotTerminating Available Bound Released Lost Inqueue Memory
    Ready MemoryPressure DiskPressure PIDPressure NetworkUnavailable Initialized ContainersReady
    PodScheduled PodReadyToStartContainers PodResizePending PodResizeInProgress Infeasible Deferred
    DisruptionTarget PreemptionByScheduler Unschedulable SchedulingGated SchedulerError
    In NotIn Exists DoesNotExist Equal Gt Lt NoSchedule PreferNoSchedule NoExecute None
    DoNotSchedule ScheduleAnyway Honor Ignore Always OnFailure Never PreemptLowerPriority
    Restart RestartAllContainers RestartAllContainersOnContainerExits UserNamespacesHostNetworkSupport
    TCP UDP SCTP ReadWriteOnce ReadOnlyMany ReadWriteMany ReadWriteOncePod Filesystem Block
    Immediate WaitForFirstConsumer All ExactCount BestEffort NotBestEffort CrossNamespacePodAffinity
    LeastAllocated MostAllocated RequestedToCapacityRatio System List Coscheduling GangScheduling
    EBSLimits GCEPDLimits AzureDiskLimits CinderLimits SelectorSpread
    Valid Verified Degraded Accepted Mismatch Indexed NonIndexed OrderedReady Parallel Open Closed
    ConfigMap CronJob NodeGroups DeviceProfile KubeSchedulerConfiguration hard soft force disable
    ReplicaFailure Admitted QuotaReserved Finished Provisioned BookingExpired CapacityRevoked
    Configuration PodsReady Requeued Evicted PodsReadyTimeout OnHold Retry Rejected IgnoreUndeclared
    UsageBasedAdmissionFairSharing ReadyForProvisioning
    AlwaysAllow IfHealthyBudget Count FailJob FailIndex Empty WhenEmpty Underutilized Drifted NodePool
    Container ServiceAccount RuntimeDefault Localhost Unconfined Default Unmasked ALL AUDIT_WRITE CHOWN
    DAC_OVERRIDE FOWNER FSETID KILL MKNOD NET_BIND_SERVICE SETFCAP SETGID SETPCAP SETUID SYS_CHROOT
    container_t container_init_t container_kvm_t container_engine_t
""")
"""Kept as the values of API fields, in addition to the kinds and enumerations of the decoders."""

HOOK_WORDS: Final = (
    ARGO_PHASES
    | ARGO_POLICIES
    | word_set("""
    pre-install post-install pre-upgrade post-upgrade before-hook-creation
""")
)
"""Kept in the annotations of hooks."""

_KEY_PARTS: Final = word_set("""
    ai alibabacloud amazon amazonaws amd aws azure baidu birentech cambricon cilium cloud com efs eks
    eksctl enflame gitee gke google habana hami huawei hygon iluvatar intel io jobset k8s karpenter
    kops kserve kubeflow kubernetes kunlunxin leaderworkerset metax mindxdl mthreads nvidia org ray
    serving sh sigs springtide tech trainer vastaitech volcano x
    autoscaling fusion kai kueue openshift run runai tensor vpc aks microsoft

    accelerator agent agentpool allocate allocated allocations alpha app apps arch ascend assigned
    attachable autoscaler aware backoff batch beta bi bind biren bound by capacity capacitytype
    category class clients cloudprovider cluster completed component compute config control controller cordon
    core cores count cpu criticaladdonsonly csi cuda daemonset dcu dcucores dcumem dcunum dcutype
    deletioncandidateofclusterautoscaler device deviceclass devices disabled disk disrupt disrupted
    disruption do domain down drain driver drs ds dsmlu ebs ephemeral evict failure family fluentd
    enpu hcu hcucores hcumem hcunum hcutype initialized link registered
    gang gaudi gcu generation gpu gpucores gpumem gputype gpuuuid group handshake hash hint hostname
    hugepages hypervisor id ignore impending index instance instancegroup job kubescheduler kunlun
    limits local lock losses major manufacturer master max me member memory metadata mig min minor
    mirror mismatch mlu mlutype mode mr mutex name namespace network neuron neuroncore no node nodegroup
    cooldown sla waiting admission constraints default deploy efa enforce feature fraction highest is machine managed
    minimum neurondevice nodeclass operands owner parallelism pci plugin podset preemptable preferred
    queue queued required security slice storageclass total unconstrained vram with 10de 0300 0302
    load move first next part partial timeout remediator sharing strategy updateinprogress
    gated prebuilt workload replacement for consume provisioning assignment fast planner preemption spreading
    clique dra drivers elastic requested partition superpodid topotree
    interruptible scalesetpriority delay up preemptibility priorityclassname project pool segment
    cost deletion pre pull affinity allocation anti available gate jdb order revocable rollouts weight
    nodepool nodes nodewithimpairedvolumes not nouse npu num numa number of os out per percentage
    phase pid placement plane pod pods policy predicate present pressure priority product profile
    provisioned provisioner pv qos ready region register release replica replicas request requests
    resource restriction revision role safe scale scheduler scheduling score scores scoring selected
    service sgpu shared shutdown simulated size smlu source spec spot startup statefulset status
    storage taint task template termination tier time to tobedeletedbyclusterautoscaler topology tpu
    type uid unavailable uninitialized unreachable unregistered unschedulable use uuid va vastai
    vcore version vgcu vgpu vmem vmemory vmlu vnpu volume volumes vxpu webhook weights xe xpu zone
""")
"""Organizations, then the other parts of public label keys, resource names and API groups."""

_MODEL_PARTS: Final = word_set("""
    ada amd ascend blackwell dcu edition geforce generation gpu grid gtx hami core laptop max me mig
    mlu mps npu nvidia nvl pcie pro q quadro rtx server shared super sxm tesla ti titan workstation
    awsneuron bi biren enflame gcu iluvatar instinct kunlun metax mr mthreads radeon sgpu vastai xpu
    enpu hcu remote template huawei lite podslice slice tpu ampere hopper lovelace turing
""")
_MODEL_NUMBER: Final = re.compile(
    r"(?:[abhiklmptvz]|g[bh]|mi|rtx|sxm|hbm|vir|ascend|biren)[0-9]{1,4}[a-z]?[0-9]{0,2}"
    r"|[0-9]{1,3}(?:[cg]|gb|[kmg]i)|v[0-9](?:alpha|beta)[0-9]|[0-9]"
)
_BARE_MODEL_NUMBER: Final = re.compile(r"[0-9]{2,4}(?:[a-z][0-9]?)?")
PART: Final = re.compile(r"[^ ,./_+-]+")
"""One part of a key or of a device model."""

_UNIT: Final = r"(?:[eE][+-]?[0-9]{1,2}|[numkMGTPE%]|[KMGTPE]i)"
_AMOUNT: Final = re.compile(rf"[+-]?(?:[0-9]+(?:\.[0-9]*)?|\.[0-9]+){_UNIT}?")
# Longer numbers may be account or project IDs.
_VALUE: Final = re.compile(
    rf"[+-]?[0-9]{{1,6}}(?:\.[0-9]{{0,6}})?{_UNIT}?"
    r"|(?:[0-9]{1,4}(?:\.[0-9]{1,3})?(?:ns|us|ms|s|m|h)){1,3}"
    r"|[0-9]{1,6}[kmgt]b?"
    r"|[0-9]{1,2}(?:x[0-9]{1,2}){1,2}"
    r"|v?[0-9]{1,4}(?:\.[0-9]{1,4}){0,2}(?:(?:alpha|beta)[0-9])?"
    r"|[0-9]{4}-[0-9]{2}-[0-9]{2}T[0-9:.]{8,18}(?:Z|[+-][0-9:]{5})?"
)


@lru_cache(maxsize=4096)
def is_key_known(key: str) -> bool:
    """Return whether a label key, resource name or domain consists only of public words."""
    if key in workloads.KEYS or key in npu_words.KEYS or key in CAPACITY_LABELS:
        return True
    if (
        key in {AVOIDED_CARDS, CHECKPOINT_ANNOTATION, GKE_RESERVATION, MIG_STATE, STOCK_PLUGIN_ONLY}
        or key in HOOK_KEYS
        or key in KUBEFLOW_LABELS
    ):
        return True
    parts = PART.findall(key.lower())
    return all(part in _KEY_PARTS or _MODEL_NUMBER.fullmatch(part) for part in parts) and (
        not is_address(key)
    )


def is_model(text: str) -> bool:
    """Return whether a text consists only of vendor words and model numbers."""
    return not is_address(text) and all(
        part in _MODEL_PARTS or _MODEL_NUMBER.fullmatch(part) or _BARE_MODEL_NUMBER.fullmatch(part)
        for part in PART.findall(text.lower())
    )


def is_value(word: str) -> bool:
    """Return whether a word is well known, or a short number, size, duration, shape, version or time."""
    return not word or word in WELL_KNOWN or _VALUE.fullmatch(word) is not None


def is_amount(word: str) -> bool:
    """Return whether a word is a quantity of any size."""
    return _AMOUNT.fullmatch(word) is not None


def is_address(word: str) -> bool:
    """Return whether a word is an IP address."""
    try:
        ipaddress.ip_address(word)
    except ValueError:
        return False
    return True
