"""A successor is created only if Kueue gives it quota at once, and stops no running job for it."""

import pytest
from msgspec.structs import replace

from springtide.base.kueue_keys import MANAGED_LABEL
from springtide.base.timestamps import format_timestamp
from springtide.model.kueue import ClusterQueue, KueueObjects, PodSetAssignment, Quota, Workload
from springtide.model.pod import Pod, PodSpec
from springtide.state.kueue.extra_pods import admits_copies

GPU = ("gpu", "nvidia.com/gpu")
REPLICA = Pod(namespace="ml", name="chat", uid="s0", spec=PodSpec(), labels={MANAGED_LABEL: "true"})


def admits(jobs, *, quota=56, is_fair=False, copies=1, topology=b"", **serving):
    """Two replicas of 4 GPUs run beside jobs of 16, each named by its team, in capitals if it waits."""

    def queue(name, nominal, **fields):
        fields |= {"cohort": "all", "has_fair_share": is_fair}
        return ClusterQueue(name=name, quotas={GPU: Quota(nominal=nominal)}, **fields)

    queues = [
        queue("s", quota, **{"reclaims": "Any", **serving}),
        queue("a", 0, weight=2),
        queue("b", 0),
    ]
    workloads = {}
    for index, team in enumerate(f"ss{jobs}"):
        usage = ((GPU, 4 if team == "s" else 16),)
        assignment = PodSetAssignment(
            name="main", count=1, usage=usage, topology_assignment=topology
        )
        name = f"{team}{index}"
        workloads[name] = Workload(
            namespace="ml",
            name=name,
            uid=name,
            queue=team,
            pod_sets=(),
            cluster_queue=team.lower(),
            assignments=(assignment,),
            reserved_at=format_timestamp(1000 + index),
        )
    objects = KueueObjects(
        cluster_queues={q.name: q for q in queues}, workloads=tuple(workloads.values())
    )
    placed = {name for name in workloads if name.islower()}
    return admits_copies(objects, workloads, [REPLICA] * copies, placed)


@pytest.mark.parametrize(
    ("jobs", "options", "is_admitted"),
    [
        ("aab", {"quota": 60}, True),
        ("aab", {"quota": 60, "copies": 2}, False),
        ("aaB", {}, True),
        ("aaB", {"copies": 4}, True),
        ("aaB", {"copies": 5}, False),
        ("aBa", {}, False),
        ("aaB", {"reclaims": "Never"}, False),
        ("bbA", {}, True),
        ("bbA", {"is_fair": True}, False),
        ("aaB", {"is_fair": True}, True),
        ("aab", {"quota": 60, "checks": {"provisioning": frozenset()}}, False),
        ("aab", {"quota": 60, "topology": b"{}"}, False),
    ],
)
def test_a_copy_gets_only_unused_quota_or_that_of_a_waiting_job(jobs, options, is_admitted):
    assert admits(jobs, **options) is is_admitted


def test_a_replica_outside_kueue_needs_no_quota_and_one_with_an_unknown_workload_stays():
    assert admits_copies(KueueObjects(), {}, [replace(REPLICA, labels={})], ())
    assert not admits_copies(KueueObjects(), {}, [REPLICA], ())
