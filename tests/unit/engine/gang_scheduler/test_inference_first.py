"""A service goes by its priority in every queue, unless a Queue object says otherwise."""

import pytest

from springtide.model.gang_config import GangConfig
from tests.support.harness.gang_cluster import GangCluster

GPU = "nvidia.com/gpu"
QUEUE = "scheduling.volcano.sh/queue-name"


class Teams(GangCluster):
    """Recreates evicted pods, as their controllers do."""

    def __init__(self, nodes, **queues):
        names = (f"n{index}" for index in range(nodes))
        super().__init__(*names, resource=GPU)
        for name, spec in queues.items():
            self.add_queue(name, **spec)
        self.wanted, self.victims = {}, []

    def train(self, queue, jobs, *, priority=100, **job):
        for index in range(jobs):
            name, options = f"{queue}{len(self.wanted)}-{index}", {"spec": {"priority": priority}}
            self.wanted[name] = lambda n=name, o=options: self.add_job(n, queue=queue, **o, **job)
        return self.settle()

    def serve(self, queue, replicas, priority=1000, service="chat"):
        def create():
            for index in range(replicas):
                if f"{service}-{index}" not in self.pods:
                    spec = {"priority": priority}
                    self.add_replica(service, index, annotations={QUEUE: queue}, spec=spec)

        self.wanted[service] = create
        return self.settle()

    def settle(self):
        for _ in range(6):
            for create in self.wanted.values():
                create()
            self.victims += [eviction.task.pod.name for eviction in self.cycle().evictions]
        return self

    def running(self, *prefixes):
        bound = [name for name, pod in self.pods.items() if pod["spec"].get("nodeName")]
        return [sum(name.startswith(prefix) for name in bound) for prefix in prefixes]


@pytest.mark.parametrize("queues", [{}, {"default": {}, "a": {"weight": 9}}])
def test_a_job_of_lower_priority_takes_nothing_from_a_service_by_naming_a_queue(queues):
    cluster = Teams(4, **queues).serve("default", 4).train("a", 1, size=2)

    assert (cluster.running("chat", "a"), cluster.victims) == ([4, 0], [])


@pytest.mark.parametrize(
    ("queue", "priority"), [({"deserved": {GPU: 16}}, 100), ({"priority": 1}, 100), ({}, 1000)]
)
def test_a_quota_or_a_priority_lets_a_job_reclaim_from_a_service(queue, priority):
    cluster = Teams(4, default={}, a=queue).serve("default", 4)
    cluster.train("a", 1, size=2, priority=priority)

    assert (cluster.running("chat", "a"), len(cluster.victims)) == ([2, 2], 2)


def test_a_service_takes_more_than_its_queues_share_from_lower_priorities():
    cluster = Teams(4).train("a", 4).serve("b", 3)

    assert (cluster.running("chat", "a"), len(cluster.victims)) == ([3, 1], 3)


@pytest.mark.parametrize(
    ("queue", "replicas"),
    [
        ({"deserved": {GPU: 16}}, 2),
        ({"guarantee": {"resource": {GPU: 24}}}, 1),
        ({"reclaimable": False}, 0),
        ({"priority": 1}, 0),
        ({"weight": 9}, 4),
    ],
)
def test_a_queue_object_limits_what_a_service_takes(queue, replicas):
    cluster = Teams(4, a=queue, b={}).train("a", 4).serve("b", 4)

    assert (cluster.running("chat"), len(cluster.victims)) == ([replicas], replicas)


def test_services_of_one_priority_share_by_weight():
    cluster = Teams(4).serve("a", 4, service="embed").serve("b", 4)

    assert (cluster.running("embed", "chat"), len(cluster.victims)) == ([2, 2], 2)


def test_a_service_evicts_its_own_teams_training_before_another_teams_service():
    cluster = Teams(4).serve("a", 3, service="embed").train("b", 1).serve("b", 1)

    assert cluster.victims == ["b1-0-0"]


def test_a_replica_frees_a_node_that_two_teams_share():
    cluster = Teams(1).train("a", 1, chips=4).train("b", 1, chips=4).serve("b", 1)

    assert cluster.running("chat", "a", "b") == [1, 0, 0]


@pytest.mark.parametrize(("off", "victim"), [("reclaims", "b1-0-0"), ("preempts", "a0-0-0")])
def test_a_service_evicts_only_in_the_ways_that_are_switched_on(off, victim):
    cluster = Teams(2).train("a", 1).train("b", 1)
    cluster.config = GangConfig(**{off: False})
    for index in range(2):
        cluster.add_replica("chat", index, annotations={QUEUE: "b"}, spec={"priority": 1000})

    assert [eviction.task.pod.name for eviction in cluster.decide().evictions] == [victim]


def test_a_peak_takes_from_the_teams_by_their_weights_and_evicts_nobody_twice():
    cluster = Teams(9, default={}, a={"weight": 2}, b={}).train("a", 6).train("b", 3)
    cluster.serve("default", 6)

    assert (cluster.running("chat", "a", "b"), len(cluster.victims)) == ([6, 2, 1], 6)


def test_teams_share_what_a_service_leaves():
    cluster = Teams(10).serve("default", 6).train("a", 4).train("b", 4)

    assert cluster.running("chat", "a", "b") == [6, 2, 2]
    shares = {item.queue.name: item.fair_share[GPU] for item in cluster.result.accounts}
    assert shares == {"default": 48, "a": 16, "b": 16}


def test_a_service_gets_a_node_that_is_being_freed_before_a_needier_team():
    cluster = Teams(3).serve("b", 1).train("a", 2)
    cluster.terminate("a1-0-0")
    cluster.add_job("c", queue="c")
    cluster.add_replica("chat", 1, annotations={QUEUE: "b"}, spec={"priority": 1000})
    result = cluster.decide()

    assert cluster.pods["chat-1"]["metadata"]["uid"] in result.nominations
    assert not [item for item in result.evictions if item.preemptor == "default/chat"]


def test_nodes_that_are_held_for_a_starved_job_do_not_keep_a_service_off():
    cluster = Teams(4).serve("b", 1).train("a", 2, annotations={"volcano.sh/preemptable": "false"})
    cluster.train("c", 1, size=2)
    cluster.now_s += 2000
    assert cluster.settle().decide().waiting

    assert cluster.serve("b", 2).running("chat") == [2]
