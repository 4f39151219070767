"""The extender process with an unmodified kube-scheduler and fake device plugins."""

import signal
from pathlib import Path
from typing import Final

import pytest

from tests.e2e.conftest import PlaneFactory
from tests.e2e.support.commands import Object, PlaneOptions
from tests.e2e.support.extender_process import extender, extender_config, shared_gpu_pod
from tests.e2e.support.node_fleet import running_fleet
from tests.e2e.support.objects import PODS, annotations, phases
from tests.support.fakes.kubernetes.live_fleet import gpu_node
from tests.support.harness.polling import eventually
from tests.support.harness.ports import free_port

ALLOCATED: Final = "hami.io/vgpu-devices-allocated"
CARDS: Final = 4
NODES: Final = 3
PODS_PER_CARD: Final = 2

pytestmark = pytest.mark.timeout(180)


def half_a_card(name: str) -> Object:
    """Return a pod of which two fit on a card."""
    return shared_gpu_pod(name, memory_mib=2000, cores=50)


def test_pods_are_scheduled_though_the_extender_is_killed_meanwhile(
    planes: PlaneFactory, tmp_path: Path
) -> None:
    port, log = free_port(), tmp_path / "extender.log"
    plane = planes(PlaneOptions(has_controllers=True, extenders=(extender_config(port),)))
    names = [f"pod-{index}" for index in range(NODES * CARDS * PODS_PER_CARD)]

    with running_fleet(plane, [gpu_node(f"gpu-{index}", cards=CARDS) for index in range(NODES)]):
        with extender(plane, port, log) as first:
            for name in names:
                plane.create(PODS, half_a_card(name))
            eventually(lambda: phases(plane), lambda by_pod: "Running" in by_pod.values())
            first.send_signal(signal.SIGKILL)
        with extender(plane, port, log) as second:
            by_pod = eventually(
                lambda: phases(plane), lambda by_pod: set(by_pod.values()) == {"Running"}
            )
            second.send_signal(signal.SIGTERM)
            code = second.wait(60)

    cards = [annotations(plane, f"{PODS}/{name}")[ALLOCATED].partition(",")[0] for name in names]
    assert sorted(by_pod) == sorted(names)
    assert {cards.count(card) for card in cards} == {PODS_PER_CARD}
    assert code == 0
    assert b'"event":"bug"' not in log.read_bytes()
