"""The real vLLM on a device that sleeps, and the requests of its clients."""

from collections.abc import AsyncIterator
from functools import partial
from pathlib import Path
from typing import Final

import aiohttp

from tests.e2e.support.commands import Object
from tests.e2e.support.serving.injected import plain
from tests.e2e.support.serving.pooled import Client
from tests.e2e.support.serving.servers import PORT, PROGRAM_FOLDER, Server, completion
from tests.e2e.support.serving.workload import ServingWorkload
from tests.support.harness.polling import eventually

VLLM: Final = Server(
    name="vllm",
    script="",
    input_file=bytes,
    stats_port=PORT,
    gauges=("vllm:num_requests_running", "vllm:num_requests_waiting"),
    session=completion,
)
"""For `serving_cluster`. The command comes from `deployment`."""
TOKENS_PER_S: Final = 10
PAUSE_S: Final = 0.5
START_S: Final = 420
STREAMS_S: Final = (20, 34, 48, 62, 76, 90)
CHAT: Final = ("distilgpt2", "--shutdown-timeout=900")
_ENVIRONMENT: Final = {
    "VLLM_NO_USAGE_STATS": "1",
    "VLLM_HOST_IP": "127.0.0.1",
    "HF_HUB_OFFLINE": "1",
    "PYTHONPATH": str(Path(__file__).with_name("vllm_plugin")),
    "OMP_NUM_THREADS": "1",
    # A spawned engine would import everything again.
    "VLLM_WORKER_MULTIPROC_METHOD": "fork",
    # The image has no users.
    "USER": "vllm",
    "HOME": "/tmp",
}


def deployment(workload: ServingWorkload, model: str, *flags: str) -> Object:
    """Return a Deployment of one pod, without a hook or a sidecar."""
    body = plain(workload, 1)
    pod = body["spec"]["template"]["spec"]
    (server,) = pod["containers"]
    server["command"] = [f"{PROGRAM_FOLDER}/bin/python", "bin/vllm", "serve"]
    server["args"] = [f"models/{model}", "--enforce-eager", "--no-async-scheduling", *flags]
    server["env"] = [{"name": name, "value": value} for name, value in _ENVIRONMENT.items()]
    # vLLM caches what it learns of a model's class, which shortens the start of later pods.
    home = {"path": "/var/vllm", "type": "DirectoryOrCreate"}
    pod["volumes"].append({"name": "home", "hostPath": home})
    server["volumeMounts"].append({"name": "home", "mountPath": "/tmp"})
    return body


def with_own_drain(workload: ServingWorkload) -> Object:
    """Return a Deployment that only vLLM's own drain protects."""
    body = deployment(workload, *CHAT)
    pod = body["spec"]["template"]["spec"]
    pod["terminationGracePeriodSeconds"] = 930
    pod["containers"][0]["lifecycle"] = {"preStop": {"sleep": {"seconds": 5}}}
    return body


def wait_for_endpoints(workload: ServingWorkload, count: int) -> set[str]:
    """Wait for at least this many, but fail as soon as a container crashes."""

    def ready() -> set[str]:
        for pod in workload.pods().values():
            statuses = pod["status"].get("containerStatuses", ())
            assert not any(status["restartCount"] for status in statuses), "a container crashed"
        return workload.endpoints.ready()

    return eventually(ready, lambda pods: len(pods) >= count, timeout_s=START_S)


async def stream(length_s: int, session: aiohttp.ClientSession) -> AsyncIterator[None]:
    body = {"prompt": "a", "max_tokens": length_s * TOKENS_PER_S, "stream": True}
    is_whole = False
    async with session.post("/v1/completions", json=body) as response:
        async for line in response.content:
            is_whole |= b'"finish_reason":"length"' in line
            yield
    if not is_whole:
        raise EOFError("the stream ended before its last token")


async def embed(session: aiohttp.ClientSession) -> AsyncIterator[None]:
    async with session.post("/v1/embeddings", json={"input": "a " * 48}) as response:
        yield
        await response.read()


CHAT_CLIENTS: Final = tuple(Client(partial(stream, length_s), PAUSE_S) for length_s in STREAMS_S)
