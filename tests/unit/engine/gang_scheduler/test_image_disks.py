"""Which pulls in advance a node's disk allows."""

import pytest

from springtide.base.timestamps import format_timestamp
from tests.support.harness.gang_cluster import GangCluster

GB = 10**9
DAEMON = [{"kind": "DaemonSet", "name": "agent", "uid": "agent", "controller": True}]


class Waiting:
    """A gang of two waits for a and b, since a replica runs on a. Node `other` has no GPUs."""

    def __init__(self, disk="1000G", known=("train",), **config):
        self.cluster = GangCluster("a", "b", resource="nvidia.com/gpu", pre_pulls_max=8, **config)
        self.cluster.add_node("other", 0)
        self.list_images("other", **dict.fromkeys(known, 40))
        self.list_images("a", chat=40)
        for node in "ab" if disk else "":
            self.cluster.nodes[node]["status"]["capacity"]["ephemeral-storage"] = disk
        self.run(self.cluster.add_replica("chat", "a", spec={"priority": 9}), "a")
        self.cluster.add_job("train", 2)

    def list_images(self, node, **sizes_gb):
        self.cluster.nodes[node]["status"]["images"] += [
            {"names": [f"{name}:1"], "sizeBytes": size * GB} for name, size in sizes_gb.items()
        ]

    def run(self, pod, node, phase="Running"):
        pod["spec"]["nodeName"], pod["status"]["phase"] = node, phase

    def pulls(self):
        """Return the nodes that pull, and why the first of the others does not."""
        self.cluster.cycle()
        nodes = sorted(item.node for item in self.cluster.result.pulls)
        return "".join(nodes), self.cluster.result.refused_pulls.get("default/train", "")


@pytest.mark.parametrize(
    ("disk", "nodes", "refusal"),
    [
        ("458G", "ab", ""),
        ("450G", "b", "a: the disk could become 71% full, and the limit is 70%"),
        ("80Gi", "", "a: the disk could become 373% full, and the limit is 70%"),
    ],
)
def test_images_count_at_four_times_their_listed_size(disk, nodes, refusal):
    assert Waiting(disk).pulls() == (nodes, refusal)


@pytest.mark.parametrize(("size_gb", "nodes"), [(130, "ab"), (140, "a")])
def test_unused_images_count_even_on_an_idle_node(size_gb, nodes):
    waiting = Waiting()
    waiting.list_images("b", unused=size_gb)

    assert waiting.pulls()[0] == nodes


@pytest.mark.parametrize(("image_disk_gb", "nodes"), [(0, "b"), (1000, "ab"), (300, "b")])
def test_what_pods_request_of_the_disk_counts_unless_images_have_their_own(image_disk_gb, nodes):
    waiting = Waiting(image_disk_bytes=image_disk_gb * GB)
    waiting.run(waiting.cluster.add_pod("logs", {"ephemeral-storage": "400G"}, image="chat"), "a")

    assert waiting.pulls()[0] == nodes


@pytest.mark.parametrize(
    ("options", "refusal"),
    [
        ({"known": ()}, "a: pods run there, and no node lists the size of train:1"),
        (
            {"disk": ""},
            "a: pods run there, and the size of the disk is unknown; set image-disk-size",
        ),
    ],
)
def test_without_a_size_only_an_idle_node_pulls(options, refusal):
    assert Waiting(**options).pulls() == ("b", refusal)


@pytest.mark.parametrize(
    ("options", "phase", "nodes"),
    [
        pytest.param({"ownerReferences": DAEMON}, "Running", "b", id="daemon"),
        pytest.param({}, "Succeeded", "b", id="finished"),
        pytest.param({"spec": {"schedulerName": "default-scheduler"}}, "Running", "", id="other"),
    ],
)
def test_a_node_is_idle_if_it_runs_only_daemons(options, phase, nodes):
    waiting = Waiting(known=())
    waiting.run(waiting.cluster.add_pod("cpu", {}, **options), "b", phase)

    assert waiting.pulls()[0] == nodes


@pytest.mark.parametrize(
    ("size_gb", "phase", "nodes"),
    [(90, "Pending", "ab"), (100, "Pending", "b"), (0, "Pending", "b"), (0, "Running", "ab")],
)
def test_the_image_that_a_starting_pod_pulls_counts(size_gb, phase, nodes):
    waiting = Waiting()
    waiting.list_images("other", **({"app": size_gb} if size_gb else {}))
    waiting.run(waiting.cluster.add_pod("starting", {}), "a", phase)

    assert waiting.pulls()[0] == nodes


@pytest.mark.parametrize(("disk", "count"), [("700G", 2), ("600G", 1)])
def test_pulls_for_one_node_add_up(disk, count):
    waiting = Waiting(disk, known=("train", "tune", "chat"))
    waiting.cluster.delete_pods("train")
    waiting.run(waiting.cluster.add_replica("chat", "b", spec={"priority": 9}), "b")
    for name in ("train", "tune"):
        waiting.cluster.add_job(name, 4, chips=2)
        waiting.cluster.scheduler.history.cache.restore(
            name, dict(enumerate("aabb")), last_seen_s=0
        )

    assert waiting.pulls()[0] == "a" * count + "b" * count


@pytest.mark.parametrize(("age_s", "nodes"), [(600, "b"), (7200, "ab")])
def test_a_pod_whose_image_never_comes_stops_pulls_only_for_an_hour(age_s, nodes):
    waiting = Waiting()
    waiting.cluster.now_s = 10_000
    pod = waiting.cluster.add_pod("agent", {}, image="typo", ownerReferences=DAEMON)
    waiting.run(pod, "a", "Pending")
    pod["status"]["startTime"] = format_timestamp(waiting.cluster.now_s - age_s)

    assert waiting.pulls()[0] == nodes


@pytest.mark.parametrize(("size_gb", "nodes"), [(130, "ab"), (140, "a")])
def test_the_image_of_a_pod_that_the_same_cycle_places_counts(size_gb, nodes):
    waiting = Waiting()
    waiting.list_images("other", code=size_gb)
    # Cycles that place pods look ahead only once they have done so for a while.
    for suffix in "01":
        waiting.cluster.now_s += 60
        waiting.cluster.pods.pop("code-0", None)
        waiting.cluster.add_replica("code", suffix, spec={"priority": 9})
        pulls, _ = waiting.pulls()

    assert (waiting.cluster.nodes_of("code"), pulls) == (["b"], nodes)


def test_one_idle_node_learns_an_unknown_size_for_the_others():
    waiting = Waiting(known=())
    waiting.cluster.add_node("c")
    waiting.cluster.add_job("train", 3)

    assert waiting.pulls()[0] == "b"


@pytest.mark.parametrize(("size_gb", "nodes"), [(170, "b"), (180, "")])
def test_an_image_of_unknown_size_counts_as_the_largest_of_the_cluster(size_gb, nodes):
    waiting = Waiting(known=())
    waiting.list_images("other", largest=size_gb)

    assert waiting.pulls()[0] == nodes


@pytest.mark.parametrize(("status", "nodes"), [("True", "a"), ("False", "ab")])
def test_a_node_under_disk_pressure_pulls_nothing(status, nodes):
    waiting = Waiting()
    conditions = [{"type": "DiskPressure", "status": status}]
    waiting.cluster.nodes["b"]["status"]["conditions"] = conditions

    assert waiting.pulls()[0] == nodes
