"""NodePorts by the table of requested and used ports."""

import numpy as np
import pytest

from springtide.engine.scheduler.framework.interface import (
    PreFilterSkip,
    PreFilterSuccess,
    select_rows,
)
from springtide.engine.scheduler.framework.node_ports import NodePorts
from springtide.engine.scheduler.framework.pod_info import PodInfo
from springtide.model.pod import Container, HostPort, PodSpec
from springtide.model.rejection import Rejection
from tests.support.harness.filter_plugins import filter_node, large_node, ledger_of, resolvable

IN_USE = resolvable("NodePorts", "node(s) didn't have free ports for the requested pod ports")


def port(text: str) -> HostPort:
    """Return a port from `PROTOCOL/address/number`, or a number alone."""
    *before, number = text.split("/")
    protocol, address = before or ("TCP", "0.0.0.0")
    return HostPort(host_ip=address, protocol=protocol, port=int(number))


def using(*ports: str, init: bool = False, is_sidecar: bool = False) -> PodSpec:
    container = Container(name="any", host_ports=tuple(map(port, ports)), is_sidecar=is_sidecar)
    return PodSpec(init_containers=(container,)) if init else PodSpec(containers=(container,))


@pytest.mark.parametrize(
    ("spec", "used", "expected"),
    [
        pytest.param(using(), "8080", None, id="no host port"),
        pytest.param(using("UDP/127.0.0.1/8080"), "UDP/127.0.0.1/9090", None, id="other port"),
        pytest.param(using("UDP/127.0.0.1/8080"), "UDP/127.0.0.1/8080", IN_USE, id="same port"),
        pytest.param(using("TCP/127.0.0.1/8080"), "UDP/127.0.0.1/8080", None, id="other protocol"),
        pytest.param(
            using("TCP/0.0.0.0/8001"), "TCP/127.0.0.1/8001", IN_USE, id="wildcard requested"
        ),
        pytest.param(using("TCP/127.0.0.1/8001"), "TCP/0.0.0.0/8001", IN_USE, id="wildcard in use"),
        pytest.param(using("TCP/10.0.10.10/8001"), "TCP/127.0.0.1/8001", None, id="other address"),
        pytest.param(using("8080"), "TCP/0.0.0.0/8080", IN_USE, id="default protocol and address"),
        pytest.param(using("80", init=True), "80", None, id="init container"),
        pytest.param(using("80", init=True, is_sidecar=True), "80", IN_USE, id="sidecar"),
        pytest.param(using("TCP/::/80"), "TCP/10.0.0.1/80", None, id="no wildcard"),
    ],
)
def test_conflicting_host_port_rejects_the_node(
    spec: PodSpec, used: str, expected: Rejection | None
) -> None:
    assert filter_node(spec, large_node(), running=[using(used)]) == expected


@pytest.mark.parametrize(
    ("spec", "is_skipped"),
    [
        pytest.param(using(), True, id="no host port"),
        pytest.param(using("80", init=True), True, id="init container"),
        pytest.param(using("80", init=True, is_sidecar=True), False, id="sidecar"),
    ],
)
def test_pods_without_a_long_running_host_port_are_skipped(
    spec: PodSpec,
    is_skipped: bool,  # noqa: FBT001 - a column of the table above
) -> None:
    prepared = NodePorts().prepare(PodInfo(spec=spec), ledger_of([large_node()]))

    assert isinstance(prepared, PreFilterSkip) is is_skipped


def test_no_node_is_rejected_when_no_port_is_in_use() -> None:
    ledger = ledger_of([large_node()])

    prepared = NodePorts().prepare(PodInfo(spec=using("80")), ledger)

    assert isinstance(prepared, PreFilterSuccess)
    assert prepared.check.evaluate(ledger, select_rows(np.arange(1))) is None
