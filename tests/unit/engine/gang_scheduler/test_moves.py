"""The move of a replica on NPUs, whose chips and rank the scheduler writes itself."""

from msgspec.structs import replace

from springtide.base.timestamps import format_timestamp
from springtide.model.move import MOVE_ANNOTATION, DeploymentState
from tests.support.harness.gang_cluster import GangCluster

DEPLOYMENTS = {"Deployment/default/chat": DeploymentState(generation="1", replicas=2)}


def test_a_successor_gets_free_chips_and_the_rank_of_its_replica():
    cluster = GangCluster()
    for node in "ba":
        for other in cluster.nodes.values():
            other["spec"]["unschedulable"] = True
        cluster.add_node(node)
        pod = cluster.add_replica("chat-h", node, 4, labels={"pod-template-hash": "h"})
        cluster.cycle()
        pod["status"]["conditions"] = [{"type": "Ready", "status": "True"}]
    cluster.nodes["b"]["spec"].clear()
    cluster.add_job("train")

    def decide():
        gang_input, *rest = cluster.snapshot()
        return cluster.decide((replace(gang_input, deployments=DEPLOYMENTS), *rest))

    (new,) = decide().new_moves
    marks = {MOVE_ANNOTATION: str(new.mark)}
    cluster.add_pod("successor", 4, annotations=marks, creationTimestamp=format_timestamp(1))
    (assignment,) = decide().assignments

    assert {new.replica.node_name, assignment.node} == {"a", "b"}
    assert str(assignment.task.rank) == new.replica.annotations["hccl/rankIndex"]
    assert assignment.grant.chips == (4, 5, 6, 7)
