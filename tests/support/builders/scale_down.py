"""Running pods and budgets for scale-down tests, and a way to run a command on them."""

import json

from click.testing import CliRunner

from springtide.cli.main import springtide
from springtide.model.node_labels import INSTANCE_TYPE
from springtide.wire.documents import decode
from springtide.wire.source import InputSource
from tests.support.builders.gpu_clusters import GPU, GPU_MEMORY, plain_node, stored
from tests.support.builders.manifests import api_object


def running_pod(name="web", node="a-1", resources=None, *, owner="ReplicaSet", meta=None, **spec):
    pod = stored(name, resources or {}, nodeName=node, **spec)
    owners = [{"kind": owner, "name": "web", "uid": "web", "controller": True}] if owner else []
    pod["metadata"] |= {"ownerReferences": owners, "labels": {"app": "web"}, **(meta or {})}
    return pod


def pod_on_card(name, node, mib, card=0, cores=0, **fields):
    """Return a pod that holds part of a card of a `hami_node`."""
    pod = running_pod(name, node, {GPU: 1, GPU_MEMORY: mib, "nvidia.com/gpucores": cores}, **fields)
    pod["metadata"]["annotations"] = {
        "hami.io/vgpu-node": node,
        "hami.io/vgpu-devices-allocated": f"GPU-{node}-{card},NVIDIA,{mib},{cores}:;",
    }
    return pod


def budget(allowed, namespace="default", app="web"):
    return api_object("PodDisruptionBudget", app, version="policy/v1", namespace=namespace) | {
        "spec": {"selector": {"matchLabels": {"app": app}}},
        "status": {"disruptionsAllowed": allowed},
    }


def decoded(objects):
    return decode([InputSource("test", json.dumps(objects).encode())])


def invoke(command, objects, *flags):
    arguments = [command, "-", *flags]
    return CliRunner().invoke(springtide, arguments, json.dumps(objects), catch_exceptions=False)


def report_of(command, objects, *flags):
    return json.loads(invoke(command, objects, "-o", "json", *flags).stdout)


def oversized_pool(*pods, types=("g5.xlarge", "g5.12xlarge"), capacity="on-demand", **disruption):
    """Return a NodePool of these types, and its one node, a g5.48xlarge."""
    claim = {
        "nodeClassRef": {"group": "karpenter.k8s.aws", "kind": "EC2NodeClass", "name": "default"},
        "requirements": [
            {"key": INSTANCE_TYPE, "operator": "In", "values": [*types, "g5.48xlarge"]}
        ],
    }
    pool = api_object("NodePool", "gpu", version="karpenter.sh/v1")
    pool["spec"] = {"template": {"spec": claim}, "disruption": disruption}
    labels = {
        "karpenter.sh/nodepool": "gpu",
        INSTANCE_TYPE: "g5.48xlarge",
        "karpenter.sh/capacity-type": capacity,
    }
    return [pool, plain_node("a-1", {GPU: 8}, labels), *pods]
