"""A public trace as the input of a replay."""

import pytest

from springtide.apps.replay import ReplayReport, ReplayRequest, run
from springtide.apps.replay.trace import PodLifetime, as_input, pod_lifetimes
from springtide.model.trace import TraceNode, TracePod
from springtide.state.inputs import InvalidInputError
from tests.support.fakes.clock import FixedClock
from tests.support.harness.replay import outcomes, run_of

T4 = TraceNode(name="t4", cpu_milli=8000, memory_mib=16384, gpus=2, model="T4")
P100 = TraceNode(name="p100", cpu_milli=8000, memory_mib=16384, gpus=1, model="P100")
PACKED = ReplayRequest(policy="binpack/binpack", against="spread/spread")


def pod(name: str, *, gpus: int = 1, milli: int = 500, **rest: object) -> TracePod:
    fields: dict[str, object] = {"cpu_milli": 1000, "memory_mib": 1024, **rest}
    return TracePod(name=name, gpus=gpus, gpu_milli=milli, **fields)  # type: ignore[arg-type]  # any fields


def replayed(
    *pods: TracePod,
    nodes: tuple[TraceNode, ...] = (T4,),
    times: dict[str, PodLifetime] | None = None,
) -> ReplayReport:
    """Return the report of a replay of these pods."""
    request = ReplayRequest(policy=PACKED.policy, against=PACKED.against, stays=times or {})
    return run(as_input(nodes, pods), request, clock=FixedClock())


def test_a_gpu_is_a_card_of_a_thousand_parts() -> None:
    report = replayed(pod("a", milli=460), pod("b", milli=540), pod("c", milli=10))

    packed, spread = run_of(report, "binpack/binpack"), run_of(report, "spread/spread")
    (family,) = packed.families
    assert (family.devices, family.in_use) == (2, 2)
    assert (family.memory_mib, family.memory_used_mib) == (2000, 1010)
    assert spread.families[0].in_use == 2


def test_whole_gpus_are_not_shared_and_parts_do_not_add_up() -> None:
    report = replayed(pod("a", milli=10), pod("pair", gpus=2, milli=1000), pod("b", milli=995))

    packed = run_of(report, "binpack/binpack")
    assert (packed.placed, packed.refused) == (2, 1)
    assert packed.reasons[0].reason == "CardInsufficientMemory"


@pytest.mark.exhaustive
def test_many_small_parts_share_a_gpu() -> None:
    report = replayed(
        *(pod(f"p{number:03}", milli=8, cpu_milli=1, memory_mib=1) for number in range(250))
    )

    packed = run_of(report, "binpack/binpack")
    assert (packed.placed, packed.families[0].memory_used_mib) == (250, 2000)


def test_pods_are_placed_only_on_models_they_accept() -> None:
    only = pod("a", milli=1000, models=("P100",))
    either = pod("b", milli=1000, models=("P100", "T4", "P100"))
    neither = pod("c", milli=1000, models=("V100",))

    report = replayed(neither, only, either, nodes=(T4, P100))

    packed = run_of(report, "binpack/binpack")
    assert (packed.placed, packed.refused) == (2, 1)
    assert [reason.reason for reason in packed.reasons] == ["CardTypeMismatch"]


def test_model_names_do_not_match_by_substring() -> None:
    large = TraceNode(name="large", cpu_milli=8000, memory_mib=16384, gpus=1, model="T40")

    report = replayed(pod("a", models=("T4",), milli=1000), nodes=(large,))

    assert run_of(report, "binpack/binpack").refused == 1


def test_pods_and_nodes_without_gpus_are_replayed() -> None:
    plain = TraceNode(name="plain", cpu_milli=2000, memory_mib=1024, gpus=0, model="")

    report = replayed(pod("a", gpus=0, milli=0, cpu_milli=2000), nodes=(plain,))

    assert run_of(report, "spread/spread").placed == 1
    assert run_of(report, "spread/spread").families == ()


def test_pods_arrive_in_time_order_not_file_order() -> None:
    late, early = pod("a", created_s=100), pod("b", created_s=99)
    first = pod("c", created_s=9)

    report = replayed(late, early, first, nodes=(P100, T4))

    (difference, *_) = report.differences
    assert (difference.pod, difference.order, difference.created) == ("trace/b", 2, "0000000099")
    assert outcomes(difference) == ("p100", "t4")


def test_with_lifetimes_pods_depart_at_their_deletion_time() -> None:
    pods = (
        pod("a", gpus=2, milli=1000, created_s=0, deleted_s=10),
        pod("b", gpus=2, milli=1000, created_s=10, deleted_s=50),
    )

    staying = replayed(*pods)
    departing = replayed(*pods, times=pod_lifetimes(pods, source="pods.csv"))

    assert run_of(staying, "spread/spread").placed == 1
    assert run_of(departing, "spread/spread").placed == 2
    assert run_of(departing, "spread/spread").families[0].in_use == 2


def test_departures_need_times() -> None:
    with pytest.raises(InvalidInputError, match=r"pods\.csv: pod a has no creation_time"):
        pod_lifetimes((pod("a"),), source="pods.csv")


def test_report_notes_that_one_mib_is_one_milli_gpu() -> None:
    report = replayed(pod("a"))

    assert "1 MiB is one milli-GPU" in " ".join(report.input.notes)
    assert (report.input.nodes, report.input.pods) == (1, 1)
