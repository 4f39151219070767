"""Which pods block a drain. D1 to D11 restate Cluster Autoscaler's test cases."""

from datetime import datetime

import pytest

from springtide.engine.scaledown import ScaleDownOptions, check_drain
from springtide.engine.scaledown.drainability import DO_NOT_DISRUPT, SAFE_TO_EVICT, SAFE_VOLUMES
from tests.support.builders.manifests import api_object
from tests.support.builders.scale_down import budget, decoded, running

NOW_S = datetime.fromisoformat("2026-01-15T12:00:00Z").timestamp()
SCRATCH = [{"name": name, "emptyDir": {}} for name in "abc"]
SAFE = {SAFE_TO_EVICT: "true"}
IN_JOB = {"scheduling.k8s.io/group-name": "job"}


def annotated(annotations, **fields):
    return running(meta={"annotations": annotations}, **fields)


def system(created=None, **meta):
    created = created and f"2026-01-15T{created}:00Z"
    return running(meta={"namespace": "kube-system", "creationTimestamp": created, **meta})


def deleted(at, grace_s):
    meta = {"deletionTimestamp": f"2026-01-15T{at}Z"}
    return running(meta=meta, terminationGracePeriodSeconds=grace_s)


def pod_group(minimum):
    version = "scheduling.volcano.sh/v1beta1"
    return api_object("PodGroup", "job", version=version) | {"spec": {"minMember": minimum}}


CASES = {
    "D1": ("NotReplicated", running(owner="")),
    **{
        f"D2-{kind}": ("pods", running(owner=kind))
        for kind in ("ReplicaSet", "ReplicationController", "Job", "StatefulSet")
    },
    "D3-mirror": ("ignored", annotated({"kubernetes.io/config.mirror": ""})),
    "D3-daemon": ("daemon_pods", running(owner="DaemonSet")),
    "D4-young": ("UnmovableKubeSystemPod", system("11:30")),
    "D4-old": ("pods", system("10:30")),
    "D4-unknown": ("UnmovableKubeSystemPod", system()),
    "D5-matching": ("pods", system(), budget(1, "kube-system")),
    "D5-other-app": ("UnmovableKubeSystemPod", system(), budget(1, "kube-system", "db")),
    "D5-other-namespace": ("UnmovableKubeSystemPod", system(), budget(1)),
    "D6-disk": ("LocalStorageRequested", running(volumes=SCRATCH)),
    "D6-memory": ("pods", running(volumes=[{"name": "a", "emptyDir": {"medium": "Memory"}}])),
    "D6-listed": ("pods", annotated({SAFE_VOLUMES: "a,b,c"}, volumes=SCRATCH)),
    "D6-unlisted": ("LocalStorageRequested", annotated({SAFE_VOLUMES: "a,b"}, volumes=SCRATCH)),
    "D7-exhausted": ("NotEnoughPdb", running(), budget(0)),
    "D7-allowed": ("pods", running(), budget(1)),
    "D8-overdue": ("ignored", deleted("11:58:00", 30)),
    "D8-in-grace": ("pods", deleted("11:59:30", 30)),
    "D8-no-grace": ("ignored", deleted("11:59:00", 0)),
    "D8-long-grace": ("pods", deleted("11:57:00", 360)),
    "D9-bare": ("pods", annotated(SAFE, owner="", volumes=SCRATCH)),
    "D9-system": ("pods", system(annotations=SAFE)),
    "D10-unsafe": ("NotSafeToEvictAnnotation", annotated({SAFE_TO_EVICT: "false"})),
    "D10-completion": ("awaited", annotated({SAFE_TO_EVICT: "on-completion"})),
    "D11": ("pods", running(owner="") | {"status": {"phase": "Failed"}}),
    "karpenter": ("NotSafeToEvictAnnotation", annotated({DO_NOT_DISRUPT: "true"})),
    "gang": ("GangMember", annotated(IN_JOB | SAFE), pod_group(2)),
    "gang-of-one": ("pods", annotated(IN_JOB), pod_group(1)),
    "gang-unknown": ("GangMember", annotated(IN_JOB)),
    "replica": ("ProtectedReplica", annotated({"springtide.io/replica": "{}"} | SAFE)),
}


@pytest.mark.parametrize("name", CASES)
def test_a_pod_is_classified(name):
    expected, *objects = CASES[name]
    found = decoded(objects)

    check = check_drain(found.pods, found.budgets, found.pod_groups, ScaleDownOptions(), NOW_S)

    lists = (each for each in ("pods", "daemon_pods", "awaited") if getattr(check, each))
    assert len(found.pods) == 1
    assert (check.blocked.pod_reason if check.blocked else next(lists, "ignored")) == expected
