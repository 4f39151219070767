"""The files of `examples/shared-cluster`, with the sizes and timers of a scenario."""

import yaml

from tests.e2e.support.commands import Object
from tests.e2e.support.npu_cluster import EXAMPLE
from tests.e2e.support.replicas.inference_workload import read_example
from tests.e2e.support.tide.history import GPU
from tests.e2e.support.tide.scenario import Scenario

VALUES = EXAMPLE / "values.yaml"
POOL = "whole"


def _read(name: str) -> list[Object]:
    return list(yaml.safe_load_all((EXAMPLE / name).read_text()))


def training(scenario: Scenario) -> Object:
    (job,) = _read("training.yaml")
    job["spec"] |= {"completions": scenario.ranks, "parallelism": scenario.ranks}
    return job


def inference(scenario: Scenario, replicas: int) -> Object:
    """Return the server with the sidecar written out, which the bed runs as a local process."""
    (workload,) = _read("inference.yaml")
    workload["spec"]["replicas"] = replicas
    pod = workload["spec"]["template"]["spec"]
    (server,) = pod["containers"]
    server["resources"]["limits"][GPU] = scenario.replica_gpus
    written_out = read_example("statefulset.yaml")["spec"]["template"]["spec"]
    sidecar, _ = written_out["containers"]
    pod |= {"containers": [sidecar, server], "volumes": written_out["volumes"]}
    return workload


def overrides(scenario: Scenario, prometheus: str) -> Object:
    """Return the values that differ here: timers, addresses, the provider, and no standbys."""
    (values,) = _read(VALUES.name)
    gang = yaml.safe_load(values["gang"]["volcanoConfig"])
    settings = gang["configurations"][0]["arguments"]
    settings["eviction-delay"] = f"{scenario.eviction_delay_s}s"
    if scenario.has_hold:
        settings["return-hold"] = "8h"
    groups, profile = _read("pools.yaml")
    groups["groups"][0]["maxSize"] = scenario.max_nodes
    source = {"prometheus": {"url": prometheus}}
    index = {"name": "hpa_stateful_index", "role": "index", "refresh": "500ms", "hold": "3s"}
    return {
        "image": {"repository": "springtide"},
        "common": {"replicas": 1},
        "gang": {"volcanoConfig": yaml.safe_dump(gang)},
        "autoscaler": {
            "cloudProvider": "kwok",
            "groups": yaml.safe_dump_all([groups, profile]),
            "flags": {
                "node-group-auto-discovery": [],
                "scan-interval": "1s",
                "scale-down-unneeded-time": f"{scenario.scale_down_delay_s}s",
                "scale-down-delay-after-add": f"{scenario.scale_down_delay_s}s",
                "node-delete-delay-after-taint": "500ms",
                "unremovable-node-recheck-timeout": "1s",
            },
        },
        "replicasExecutor": {"config": {"source": source, "interval": "1s", "settle": "3s"}},
        "replicasGuard": {"config": {**source, "index": index}},
    }
