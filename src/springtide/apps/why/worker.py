"""The subprocess that serves one `/v1/why` request for the extender.

It reads the request and a cache snapshot from standard input and writes a `WhyWorkerResult` to
standard output. It runs at low priority and is started by module name.
"""

import gc
import os
import sys
from typing import BinaryIO, Final

import msgspec

from springtide.apps.groups import resolve_groups
from springtide.apps.why.request import WhyRequest
from springtide.apps.why.run import run
from springtide.apps.why.selection.pod_selection import UnknownPodError
from springtide.apps.why.worker_protocol import ChunkReader, WhyWorkerRequest, WhyWorkerResult
from springtide.edge.machine import MachineClock
from springtide.model.node import Node
from springtide.model.pod import Pod
from springtide.state.inputs import InvalidInputError
from springtide.wire.documents import DecodedInput

NICENESS: Final = 10
NOTE: Final = (
    "This result uses the running extender's cache of nodes, pods, quotas and reservations. It "
    "does not cover volumes, device claims, disruption budgets, namespaces or node group limits."
)


def handle_request(source: BinaryIO) -> WhyWorkerResult:
    reader = ChunkReader(source)
    args = reader.request()
    nodes, pods = tuple(reader.nodes()), tuple(reader.pods())
    request = WhyRequest(
        names=args.names,
        policies=args.policies,
        tells_all_nodes=args.shows_all_nodes,
        knows_jobs=False,
    )
    try:
        report = run(resolve_groups(_input(args, nodes, pods)), request, clock=MachineClock())
    except (UnknownPodError, InvalidInputError) as error:
        return WhyWorkerResult(unknown=str(error))
    return WhyWorkerResult(report=msgspec.Raw(msgspec.json.encode(report)))


def _input(args: WhyWorkerRequest, nodes: tuple[Node, ...], pods: tuple[Pod, ...]) -> DecodedInput:
    return DecodedInput(
        nodes=nodes,
        pods=pods,
        quotas=args.quotas,
        device_config=args.device_config,
        counts={"Node": len(nodes), "Pod": len(pods), "ResourceQuota": len(args.quotas)},
        notes=(NOTE,),
        has_own_extender=True,
    )


def main() -> None:
    # The process is short-lived, so garbage collection would only slow it down.
    gc.disable()
    os.nice(NICENESS)
    sys.stdout.buffer.write(msgspec.json.encode(handle_request(sys.stdin.buffer)))


if __name__ == "__main__":
    main()
