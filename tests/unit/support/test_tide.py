"""The checker of the tide accepts a healthy one, and each of its alarms fires."""

import json

import pytest

from tests.e2e.support.tide.checker import PARTIAL_GANG_S, check
from tests.e2e.support.tide.history import ALLOCATED, GPU, RANK, REGISTERED, History, Kind, Phase
from tests.e2e.support.tide.scenario import SERVERS, generate

EVICTED = [{"type": "DisruptionTarget", "status": "True"}]


class Tide:
    """Feeds watch events to a history. When the peak begins, two ranks run on `a` and `b`."""

    def __init__(self):
        self.now_s = 0
        self.history = History(lambda: self.now_s)
        self._generations = [0, 0]
        self.node("a")
        self.node("b")
        self.start_ranks("a", "b")
        self.history.add(Kind.PHASE, Phase.PEAK)

    def node(self, name, event="ADDED", annotations=None):
        metadata = {"labels": {"pool": "gpu"}, "annotations": annotations or {}}
        self._put(event, "Node", name, metadata, status={"allocatable": {GPU: "8"}})

    def pod(self, name, node, gpus=8, *, metadata=None, **status):
        spec = {"nodeName": node, "containers": [{"resources": {"limits": {GPU: str(gpus)}}}]}
        metadata = {"labels": {"app": "llm"}, **(metadata or {})}
        self._put("MODIFIED", "Pod", name, metadata, spec=spec, status={"phase": "", **status})

    def rank(self, rank, node, **status):
        metadata = {"labels": {"app": "train", RANK: str(rank)}}
        self.pod(f"train-{rank}-{self._generations[rank]}", node, metadata=metadata, **status)

    def start_ranks(self, *nodes):
        for rank, node in enumerate(nodes):
            self.rank(rank, node)

    def evict_ranks(self, *nodes):
        for rank, node in enumerate(nodes):
            self.rank(rank, node, conditions=EVICTED, phase="Failed")
            self._generations[rank] += 1

    def alarms(self):
        return [alarm for alarms in check(self.history.records).values() for alarm in alarms]

    def _put(self, event, kind, name, metadata, **fields):
        item = {"kind": kind, "metadata": {"name": name, "uid": name, **metadata}, **fields}
        self.history.put({"type": event, "object": item})


@pytest.fixture
def tide():
    return Tide()


def test_eviction_with_a_hold_and_a_return_raises_no_alarm(tide):
    tide.evict_ranks("a", "b")
    tide.pod("llm-1", "a")
    tide.rank(1, "", nominatedNodeName="b")
    tide.history.add(Kind.STREAM_COMPLETE, "llm-1")
    tide.pod("llm-1", "a", phase="Succeeded")
    tide.start_ranks("a", "b")

    assert tide.alarms() == []


def test_cut_stream_is_reported(tide):
    tide.history.add(Kind.STREAM_CUT, "llm-1")

    assert tide.alarms() == ["a stream of llm-1 was cut"]


def test_gpu_of_a_pod_that_still_terminates_is_given_out_twice(tide):
    tide.rank(0, "a", conditions=EVICTED)
    tide.pod("llm-1", "a", 1)

    assert f"llm-1 brings {GPU} on a to 9 of 8" in tide.alarms()


def test_shared_card_is_given_out_twice_only_beyond_its_memory(tide):
    cards = {REGISTERED: json.dumps([{"id": "card", "devmem": 100}])}
    tide.node("c", annotations=cards)
    for name, mib in (("first", 60), ("second", 40), ("third", 1)):
        tide.pod(name, "c", metadata={"annotations": {ALLOCATED: f"card,NVIDIA,{mib},0:;"}})
    tide.node("c", "DELETED", cards)

    assert tide.alarms() == ["third brings card on c to 101 of 100"]


def test_eviction_of_one_rank_is_a_partial_gang_even_if_it_returns(tide):
    tide.evict_ranks("a")
    assert "only 1 of 2 ranks have nodes at the end" in tide.alarms()

    tide.start_ranks("a")
    assert tide.alarms() == ["only some ranks started or stopped at 0 s"]


@pytest.mark.parametrize(
    ("pause_s", "killed", "alarms"),
    [
        (PARTIAL_GANG_S, "extender", []),
        (PARTIAL_GANG_S + 1, "extender", ["only some ranks had nodes for 11 s"]),
        (PARTIAL_GANG_S + 1, "gang", []),
    ],
)
def test_slow_bind_is_a_partial_gang_unless_its_scheduler_was_killed(tide, pause_s, killed, alarms):
    tide.evict_ranks("a", "b")
    tide.rank(0, "a")
    tide.history.add(Kind.SERVER_KILLED, killed)
    tide.now_s += pause_s
    tide.rank(1, "b")

    assert tide.alarms() == alarms


def test_node_that_never_had_a_pod_is_an_unused_purchase(tide):
    tide.node("c")
    tide.node("c", "DELETED")

    assert tide.alarms() == ["c never had a pod"]


def test_second_eviction_of_a_rank_is_reported(tide):
    for _ in range(2):
        tide.evict_ranks("a", "b")
        tide.start_ranks("a", "b")

    assert tide.alarms() == ["train-0 was evicted 2 times", "train-1 was evicted 2 times"]


def test_ranks_that_wait_or_swap_nodes_have_not_returned(tide):
    tide.evict_ranks("a", "b")
    assert "train-0 began on a and ends on no node" in tide.alarms()

    tide.start_ranks("b", "a")
    assert tide.alarms() == ["train-0 began on a and ends on b", "train-1 began on b and ends on a"]


def test_nomination_that_stays_is_reported(tide):
    tide.rank(0, "a", nominatedNodeName="a")

    assert tide.alarms() == ["train-0 still holds a"]


def test_bought_node_is_reported_until_it_is_removed(tide):
    tide.node("c")
    tide.pod("llm-1", "c")
    assert tide.alarms() == ["2 nodes before the peak, and 3 at the end"]

    tide.node("c", "DELETED")
    assert tide.alarms() == []


def test_first_five_seeds_kill_each_server_and_leave_a_held_node_empty():
    scenarios = [generate(seed, can_buy=False) for seed in range(1, 6)]

    assert {scenario.killed for scenario in scenarios} == set(SERVERS)
    assert all(0 < scenario.peak_nodes < scenario.ranks for scenario in scenarios)
