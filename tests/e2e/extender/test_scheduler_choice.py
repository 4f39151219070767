"""kube-scheduler selects a node by our scores, and the bind reserves devices on it."""

from pathlib import Path
from typing import Final

import pytest

from tests.e2e.conftest import PlaneFactory
from tests.e2e.support.commands import PlaneOptions
from tests.e2e.support.controlplane import ControlPlane
from tests.e2e.support.extender_process import extender, extender_config, shared_gpu_pod
from tests.e2e.support.node_fleet import running_fleet
from tests.e2e.support.objects import PODS, annotations, phases
from tests.support.fakes.kubernetes.live_fleet import gpu_node
from tests.support.harness.polling import eventually
from tests.support.harness.ports import free_port

CONFIGURATION: Final = """
apiVersion: springtide.io/v1alpha1
kind: ExtenderConfiguration
nodeChoice: scheduler
"""
ALLOCATED: Final = "hami.io/vgpu-devices-allocated"
NODE: Final = "hami.io/vgpu-node"
CARDS: Final = 2
NODES: Final = 3
PODS_PER_CARD: Final = 2
WEIGHT: Final = 100
"""Makes our scores outweigh those of kube-scheduler's plugins."""

pytestmark = pytest.mark.timeout(180)


def wait_until_running(plane: ControlPlane, names: list[str]) -> None:
    eventually(
        lambda: phases(plane),
        lambda by_pod: all(by_pod.get(name) == "Running" for name in names),
    )


def test_nodes_are_filled_in_sequence_without_overcommitting_a_card(
    planes: PlaneFactory, tmp_path: Path
) -> None:
    port, log, config = free_port(), tmp_path / "extender.log", tmp_path / "extender.yaml"
    config.write_text(CONFIGURATION)
    extender_entry = {**extender_config(port), "prioritizeVerb": "prioritize", "weight": WEIGHT}
    plane = planes(PlaneOptions(has_controllers=True, extenders=(extender_entry,)))
    names = [f"pod-{index}" for index in range(NODES * CARDS * PODS_PER_CARD)]
    first, rest = names[: CARDS * PODS_PER_CARD], names[CARDS * PODS_PER_CARD :]

    with (
        running_fleet(plane, [gpu_node(f"gpu-{index}", cards=CARDS) for index in range(NODES)]),
        extender(plane, port, log, options=(f"--config={config}",)),
    ):
        for name in first:
            plane.create(PODS, shared_gpu_pod(name, memory_mib=2000, cores=50))
            wait_until_running(plane, [name])
        for name in rest:
            plane.create(PODS, shared_gpu_pod(name, memory_mib=2000, cores=50))
        wait_until_running(plane, names)

    by_pod = {name: annotations(plane, f"{PODS}/{name}") for name in names}
    cards = [values[ALLOCATED].partition(",")[0] for values in by_pod.values()]
    assert len({by_pod[name][NODE] for name in first}) == 1
    assert {cards.count(card) for card in cards} == {PODS_PER_CARD}
    assert len(set(cards)) == NODES * CARDS
    assert b'"event":"bug"' not in log.read_bytes()
    assert b'"event":"prioritize"' in log.read_bytes()
