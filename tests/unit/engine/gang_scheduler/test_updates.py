"""For which pods a Deployment evicts during a rolling update."""

import pytest

from springtide.base.timestamps import format_timestamp
from springtide.model.gang_job import WaitReason
from springtide.model.workload import HASH_LABEL
from tests.support.builders.applied import service, stored
from tests.support.harness.peak_cluster import PeakCluster, evicted_jobs

NO_GAP = {"rollingUpdate": {"maxSurge": 3, "maxUnavailable": 0}}
SINGLES = 6


class UpdatingCluster(PeakCluster):
    """Training jobs of one node each, so that the evictions count the pods that may evict."""

    def __init__(self, **config):
        super().__init__(SINGLES, **config)
        for node in range(SINGLES):
            self.train(f"train{node}", [node])

    def deploy(self, replicas, name="chat", *, old="", new="", **spec):
        """Each letter is a pod: `r`eady, `l`oading, `t`erminating or `p`ending."""
        deployment = service(replicas, **spec)
        deployment["metadata"]["name"] = name
        self.others[name] = stored(deployment)
        for revision, states, age_s in (("v1", old, 3600), ("v2", new, 600)):
            for index, state in enumerate(states):
                self._add(name, revision, index, state, age_s)

    def _add(self, name, revision, index, state, age_s):
        pod = self.add_replica(
            f"{name}-{revision}",
            index,
            labels={HASH_LABEL: revision},
            spec={"priority": 100},
            creationTimestamp=format_timestamp(self.now_s - age_s),
        )
        if state != "p":
            pod["spec"]["nodeName"] = node = pod["metadata"]["name"]
            self.add_node(node)
            ready = {"type": "Ready", "status": str(state != "l")}
            pod["status"] = {"phase": "Running", "conditions": [ready]}
        if state == "t":
            self.terminate(pod["metadata"]["name"])

    def reserved(self):
        """Return the revision of each pod that evicts in the next cycle."""
        result = self.decide()
        return sorted(item.preemptor.rpartition("-")[2] for item in result.evictions)


@pytest.mark.parametrize(
    ("replicas", "old", "new", "spec", "expected"),
    [
        pytest.param(8, "r" * 8, "pp", {}, [], id="before an old pod goes"),
        pytest.param(8, "rrrrrrtt", "pppp", {}, [], id="while old pods terminate"),
        pytest.param(8, "rrrrrr", "llpp", {}, [], id="while new pods load"),
        pytest.param(8, "rrrrrr", "rrpp", {}, [], id="during minReadySeconds"),
        pytest.param(8, "llllll", "llpp", {}, [], id="unready old pods"),
        pytest.param(8, "lllltt", "rrpppp", {}, [], id="unready old pods are replaced"),
        pytest.param(4, "rrr", "pp", {}, ["v2"], id="new pods that need other room"),
        pytest.param(2, "rr", "p", {}, ["v2"], id="maxUnavailable rounds to 0"),
        pytest.param(4, "rrrr", "ppp", {"strategy": NO_GAP}, ["v2"], id="one extra pod is enough"),
        pytest.param(4, "rrrr", "lpp", {"strategy": NO_GAP}, [], id="the extra pod has room"),
        pytest.param(2, "rr", "p", {"paused": True}, [], id="paused"),
        pytest.param(3, "rrp", "p", {"paused": True}, ["v1"], id="a peak while paused"),
        pytest.param(12, "rrrrrrppp", "llpppp", {}, ["v1"] * 3 + ["v2"], id="a peak while stuck"),
        pytest.param(10, "rrrrrrpp", "llllp", {}, ["v1"] * 2, id="broken pods fill the count"),
        pytest.param(1, "", "ppp", {}, ["v2"] * 3, id="a peak that the watch has yet to show"),
    ],
)
def test_a_deployment_evicts_only_for_the_pods_that_it_needs(replicas, old, new, spec, expected):
    cluster = UpdatingCluster()
    cluster.deploy(replicas, old=old, new=new, **spec)

    assert cluster.reserved() == expected


@pytest.mark.parametrize(("replicas", "old", "is_named"), [(2, "rr", True), (4, "rrr", False)])
def test_only_an_eviction_for_the_extra_pod_names_max_surge(replicas, old, is_named):
    cluster = UpdatingCluster()
    cluster.deploy(replicas, old=old, new="p")

    (eviction,) = cluster.decide().evictions

    assert ("maxSurge" in eviction.advice) == is_named


@pytest.mark.parametrize(
    ("message", "expected"),
    [
        ('ReplicaSet "chat-v1" has timed out progressing.', ["v2"]),
        ('Created new replica set "chat-v1"', ["v2"]),
        ('ReplicaSet "chat-v2" is progressing.', []),
        ("Deployment is resumed", []),
    ],
)
def test_the_status_tells_an_old_revision_whose_pod_is_the_youngest(message, expected):
    cluster = UpdatingCluster()
    cluster.deploy(2, old="ll", new="p", strategy={"rollingUpdate": {"maxUnavailable": 1}})
    condition = {"type": "Progressing", "status": "False", "message": message}
    cluster.others["chat"]["status"] = {"conditions": [condition]}

    assert cluster.reserved() == expected


def test_a_pod_whose_victim_is_leaving_counts_as_placed():
    cluster = UpdatingCluster()
    cluster.deploy(4, old="rrr", new="pp")
    (eviction,) = cluster.decide().evictions
    cluster.terminate(eviction.task.pod.name)
    cluster.now_s += 10

    assert cluster.reserved() == []


def test_a_surge_pod_takes_room_that_is_free():
    cluster = UpdatingCluster()
    cluster.deploy(4, old="rrrr", new="p")
    waiting = cluster.cycle().waiting["default/chat-v2"]
    cluster.add_node("new")
    cluster.cycle()

    assert waiting.reason is WaitReason.RESOURCES
    assert waiting.message.endswith("it is a surge pod that the update does not need")
    assert cluster.nodes_of("chat-v2") == ["new"]


def test_a_surge_pod_leaves_the_room_of_an_old_pod_to_another_update():
    cluster = UpdatingCluster()
    cluster.deploy(4, "chat", old="rrr", new="lp")
    cluster.deploy(4, "code", old="rrrt", new="pp")
    del cluster.pods["code-v1-3"]

    assert evicted_jobs(cluster.cycle()) == []
    assert cluster.nodes_of("code-v2") == ["code-v1-3", None]


def test_a_surge_pod_that_has_waited_for_long_keeps_no_job_off_a_node():
    cluster = UpdatingCluster(starvation_s=60)
    cluster.deploy(4, old="rrr", new="lp")
    cluster.add_job("later", 1)
    for _ in range(3):
        cluster.now_s += 60
        cluster.cycle()
    cluster.delete_pods("train0")
    cluster.cycle()

    assert cluster.nodes_of("later") == ["n0"]


def test_a_peak_evicts_for_a_surge_pod_only_once_its_other_pods_could_arrive():
    cluster = UpdatingCluster()
    cluster.deploy(4, old="rrr", new="lp")
    cluster.decide()
    cluster.others["chat"]["spec"]["replicas"] = 5

    assert [cluster.reserved(), cluster.reserved()] == [[], ["v2"]]


@pytest.mark.parametrize(("old", "waits"), [("rrrr", True), ("", False)])
def test_only_an_update_waits_while_its_deployment_is_not_known(old, waits):
    cluster = UpdatingCluster()
    cluster.deploy(4, old=old, new="p")
    del cluster.others["chat"]
    first = cluster.decide()
    cluster.now_s += cluster.config.reservation_s - 2

    assert ("was not read" in first.waiting["default/chat-v2"].message) == waits
    assert cluster.reserved() == ([] if waits else ["v2"])
    assert cluster.reserved() == ["v2"]


@pytest.mark.parametrize(
    ("replicas", "other", "waited_s", "evicts"),
    [(4, "", 600, False), (4, "", 1000, True), (6, "", 600, True), (4, "p", 600, True)],
    ids=["within-its-grace", "overdue", "own-peak", "other-peak"],
)
def test_a_successor_waits_for_a_long_drain_unless_a_service_lacks_pods(
    replicas, other, waited_s, evicts
):
    cluster = UpdatingCluster()
    cluster.deploy(replicas, old="rrrr", new="p")
    cluster.deploy(len(other), "embed", new=other)
    cluster.terminate("chat-v1-0", grace_s=930)
    cluster.now_s += waited_s

    assert len(cluster.reserved()) == evicts + len(other)
