"""Clusters on which every topology policy can run."""

from springtide.model.gang_config import ResourceLevel
from tests.support.harness.gang_cluster import GangCluster

POLICY = "huawei.com/schedule_policy"


def super_pods(block, policy="chip8-node8-sp"):
    return {POLICY: policy, "sp-block": str(8 * block)}


def racks(block, window):
    return super_pods(block, "chip8-node8-ra64-sp") | {"ra-block": str(8 * window)}


def levels(*sizes):
    text = ",".join(f"level{number}={size}" for number, size in enumerate(sizes, 1))
    return {POLICY: "multilevel", "huawei.com/affinity-config": text}


class TopologyCluster(GangCluster):
    """Each argument is a super pod: its size, or the sizes of its racks.

    Node `b12` is node 2 of rack 1 in super pod b. For multilevel jobs, racks are level 1 and super
    pods level 2.
    """

    def __init__(self, *shape, reserved=0, **config):
        tree = (ResourceLevel("leaf", reserved), ResourceLevel("spine"), ResourceLevel("core"))
        super().__init__(**{"resource_levels": {"default": tree}, **config})
        for number, sizes in enumerate(shape):
            for rack, size in enumerate([sizes] if isinstance(sizes, int) else sizes):
                leaf = f"{'abcdefgh'[number]}{rack}"
                labels = {"leaf": leaf, "spine": leaf[0], "core": "core"}
                for index in range(size):
                    self.add_node(f"{leaf}{index}", labels=labels, super_pod=number, rack=rack)

    def cordon(self, *names):
        for name in names:
            self.nodes[name]["spec"]["unschedulable"] = True

    def restore_ranks(self, nodes, job="job"):
        """Record where ranks ran, as in `a00 - b01`."""
        node_by_rank = {rank: node for rank, node in enumerate(nodes.split()) if node != "-"}
        self.scheduler.history.cache.restore(job, node_by_rank, last_seen_s=self.now_s)

    def place(self, size, annotations, *, name="job", **options):
        """Create a job's missing pods, run a cycle, and return its nodes or why it waits."""
        self.add_job(name, size, annotations=annotations, **options)
        result = self.cycle()
        if not any(assignment.job == f"default/{name}" for assignment in result.assignments):
            return result.waiting[f"default/{name}"].message
        return " ".join(node or "-" for node in self.nodes_of(name))
