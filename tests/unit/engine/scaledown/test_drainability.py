"""Which pods block a drain, with the situations that Cluster Autoscaler tests."""

from datetime import datetime

import pytest

from springtide.base.annotations import SAFE_TO_EVICT
from springtide.engine.scaledown.drainability import SAFE_VOLUMES, check_drain
from springtide.engine.scaledown.inputs import ScaleDownOptions
from springtide.model.node_protection import DO_NOT_DISRUPT
from tests.support.builders.manifests import api_object
from tests.support.builders.scale_down import budget, decoded, running_pod

NOW_S = datetime.fromisoformat("2026-01-15T12:00:00Z").timestamp()
SCRATCH = [{"name": name, "emptyDir": {}} for name in "abc"]
SAFE = {SAFE_TO_EVICT: "true"}
IN_JOB = {"scheduling.k8s.io/group-name": "job"}


def annotated(annotations, **fields):
    return running_pod(meta={"annotations": annotations}, **fields)


def system(created=None, **meta):
    created = created and f"2026-01-15T{created}:00Z"
    return running_pod(meta={"namespace": "kube-system", "creationTimestamp": created, **meta})


def deleted(at, grace_s):
    meta = {"deletionTimestamp": f"2026-01-15T{at}Z"}
    return running_pod(meta=meta, terminationGracePeriodSeconds=grace_s)


def pod_group(minimum):
    version = "scheduling.volcano.sh/v1beta1"
    return api_object("PodGroup", "job", version=version) | {"spec": {"minMember": minimum}}


def with_status(pod=None, *, is_ready=True, **status):
    conditions = [{"type": "Ready", "status": str(is_ready)}]
    return (pod or running_pod()) | {
        "status": {"phase": "Running", "conditions": conditions, **status}
    }


def undisruptable(value, started):
    return with_status(annotated({DO_NOT_DISRUPT: value}), startTime=f"2026-01-15T{started}:00Z")


def changed_budget(allowed=0, **parts):
    item = budget(allowed)
    return item | {key: item[key] | fields for key, fields in parts.items()}


def tolerant_gpu_pod(**fields):
    tolerations = [{"operator": "Exists"}]
    return running_pod(resources={"nvidia.com/gpu": 1}, tolerations=tolerations, **fields)


def labelled(label, **annotations):
    return running_pod(meta={"labels": {label: "x"}, "annotations": SAFE | annotations})


ALWAYS_ALLOW = changed_budget(spec={"unhealthyPodEvictionPolicy": "AlwaysAllow"})
HEALTHY = changed_budget(status={"currentHealthy": 2, "desiredHealthy": 2})
STALE = changed_budget(1, metadata={"generation": 2}, status={"observedGeneration": 1})
SECOND = changed_budget(5, metadata={"name": "team"})
LWS = "leaderworkerset.sigs.k8s.io"

CASES = {
    "no-owner": ("NotReplicated", running_pod(owner="")),
    **{
        f"owner-{kind}": ("pods", running_pod(owner=kind))
        for kind in ("ReplicaSet", "ReplicationController", "StatefulSet")
    },
    "owner-Job": ("JobRetriesUnknown", running_pod(owner="Job")),
    "safe-Job": ("pods", annotated(SAFE, owner="Job")),
    "mirror": ("ignored", annotated({"kubernetes.io/config.mirror": ""})),
    "daemon": ("daemon_pods", running_pod(owner="DaemonSet")),
    "system-young": ("UnmovableKubeSystemPod", system("11:30")),
    "system-old": ("pods", system("10:30")),
    "system-opted-out": (
        "NotSafeToEvictAnnotation",
        system("10:30", annotations={SAFE_TO_EVICT: "false"}),
    ),
    "system-unknown-age": ("UnmovableKubeSystemPod", system()),
    "system-budget-matching": ("pods", system(), budget(1, "kube-system")),
    "system-budget-other-app": ("UnmovableKubeSystemPod", system(), budget(1, "kube-system", "db")),
    "system-budget-other-namespace": ("UnmovableKubeSystemPod", system(), budget(1)),
    "local-volume-disk": ("LocalStorageRequested", running_pod(volumes=SCRATCH)),
    "local-volume-memory": (
        "pods",
        running_pod(volumes=[{"name": "a", "emptyDir": {"medium": "Memory"}}]),
    ),
    "local-volume-listed": ("pods", annotated({SAFE_VOLUMES: "a,b,c"}, volumes=SCRATCH)),
    "local-volume-unlisted": (
        "LocalStorageRequested",
        annotated({SAFE_VOLUMES: "a,b"}, volumes=SCRATCH),
    ),
    "budget-exhausted": ("NotEnoughPdb", running_pod(), budget(0)),
    "budget-allowed": ("pods", running_pod(), budget(1)),
    "deleted-overdue": ("ignored", deleted("11:58:00", 30)),
    "deleted-in-grace": ("pods", deleted("11:59:30", 30)),
    "deleted-no-grace": ("ignored", deleted("11:59:00", 0)),
    "deleted-long-grace": ("pods", deleted("11:57:00", 360)),
    "safe-bare": ("pods", annotated(SAFE, owner="", volumes=SCRATCH)),
    "safe-system": ("pods", system(annotations=SAFE)),
    "not-safe": ("NotSafeToEvictAnnotation", annotated({SAFE_TO_EVICT: "false"})),
    "safe-on-completion": ("awaited", annotated({SAFE_TO_EVICT: "on-completion"})),
    "failed-without-owner": ("pods", running_pod(owner="") | {"status": {"phase": "Failed"}}),
    "karpenter": ("NotSafeToEvictAnnotation", annotated({DO_NOT_DISRUPT: "true"})),
    "karpenter-duration": ("NotSafeToEvictAnnotation", undisruptable("1h", "11:30")),
    "karpenter-elapsed": ("pods", undisruptable("1h", "10:30")),
    "karpenter-not-started": ("NotSafeToEvictAnnotation", annotated({DO_NOT_DISRUPT: "1h"})),
    "karpenter-false": ("pods", annotated({DO_NOT_DISRUPT: "false"})),
    "budget-twice": ("MultiplePdbs", running_pod(), budget(5), SECOND),
    "budget-despite-annotation": ("NotEnoughPdb", annotated(SAFE), budget(0)),
    "budget-stale": ("NotEnoughPdb", running_pod(), STALE),
    "budget-pending-pod": ("pods", with_status(phase="Pending"), budget(0), SECOND),
    "budget-terminating-pod": ("pods", deleted("11:59:30", 30), budget(0)),
    "budget-always-allow": ("pods", with_status(is_ready=False), ALWAYS_ALLOW),
    "budget-always-allow-ready": ("NotEnoughPdb", with_status(), ALWAYS_ALLOW),
    "budget-healthy": ("pods", with_status(is_ready=False), HEALTHY),
    "budget-unhealthy": ("NotEnoughPdb", with_status(is_ready=False), budget(0)),
    "tolerates-all": ("pods", running_pod(tolerations=[{"operator": "Exists"}])),
    "unknown-field": ("UnknownField", running_pod(novelty=True)),
    "tolerates-all-with-device": ("ToleratesDrain", tolerant_gpu_pod()),
    "tolerates-all-safe": ("pods", tolerant_gpu_pod(meta={"annotations": SAFE})),
    "tolerates-one": ("pods", running_pod(tolerations=[{"key": "gpu", "operator": "Exists"}])),
    "leader-worker-set": ("GangMember", labelled(f"{LWS}/name", **{f"{LWS}/size": "2"})),
    "leader-only": ("pods", labelled(f"{LWS}/name", **{f"{LWS}/size": "1"})),
    "job-set": ("GangMember", labelled("jobset.sigs.k8s.io/jobset-name")),
    "kueue-pod-group": ("GangMember", labelled("kueue.x-k8s.io/pod-group-name")),
    "kueue-annotated-group": ("GangMember", annotated({"kueue.x-k8s.io/pod-group-name": "g"})),
    "gang": ("GangMember", annotated(IN_JOB | SAFE), pod_group(2)),
    "gang-of-one": ("pods", annotated(IN_JOB), pod_group(1)),
    "gang-unknown": ("GangMember", annotated(IN_JOB)),
    "replica": ("ProtectedReplica", annotated({"springtide.io/replica": "{}"} | SAFE)),
}


@pytest.mark.sampled
@pytest.mark.parametrize("name", CASES)
def test_a_pod_is_classified(name):
    expected, *objects = CASES[name]
    cluster = decoded(objects)

    check = check_drain(
        cluster.pods, cluster.budgets, cluster.pod_groups, ScaleDownOptions(), NOW_S
    )

    lists = (field for field in ("pods", "daemon_pods", "awaited") if getattr(check, field))
    assert len(cluster.pods) == 1
    assert (check.blocked.pod_reason if check.blocked else next(lists, "ignored")) == expected
