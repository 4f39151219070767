"""Reports the results that depend on what a snapshot has lost."""

from collections.abc import Iterable, Iterator
from typing import Final

from springtide.model.pod import Pod
from springtide.model.problem import InputProblem
from springtide.wire import snapshot_marker
from springtide.wire.documents import DecodedInput

_REMEDY: Final = "Use the input that the snapshot was made from."


def snapshot_problems(decoded: DecodedInput, pods: Iterable[Pod]) -> Iterator[InputProblem]:
    """Yield a blocking problem for each loss that affects all results, or one of `pods`."""
    for source, losses in read_markers(decoded):
        if losses.affects_all:
            yield _problem(source, "", "any result may depend.")
    yield from (problem for _, problem in lost_pods(decoded, pods))


def lost_pods(
    decoded: DecodedInput, pods: Iterable[Pod]
) -> Iterator[tuple[tuple[Pod, ...], InputProblem]]:
    """Yield those of `pods` that each snapshot marks, with their problem."""
    markers = read_markers(decoded)
    pods = tuple(pods) if markers else ()
    for source, losses in markers:
        lost = frozenset(losses.pods)
        if affected := tuple(pod for pod in pods if workload_key(pod) in lost):
            count = f" This affects {len(affected)} pods." if affected[1:] else ""
            name = f"Pod/{affected[0].key}"
            yield affected, _problem(source, name, f"its placement depends.{count}")


def read_markers(decoded: DecodedInput) -> list[tuple[str, snapshot_marker.Losses]]:
    """Return the losses that the input declares, each with its source."""
    return [
        (item.source, snapshot_marker.read_losses(item.status))
        for item in decoded.custom_objects
        if item.group == snapshot_marker.GROUP
    ]


def workload_key(pod: Pod) -> str:
    """Return `namespace/name` of the pod's controller, or of the pod if it has none."""
    return f"{pod.namespace}/{pod.owner.name}" if pod.owner else pod.key


def _problem(source: str, name: str, dependent: str) -> InputProblem:
    message = f"the snapshot lacks information on which {dependent} {_REMEDY}"
    return InputProblem(source=source, object=name, message=message, is_blocking=True)
