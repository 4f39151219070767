"""The servers that `--server` knows, and how their images differ."""

import re
from typing import Final

import msgspec
from msgspec.structs import replace


class RankPorts(msgspec.Struct, frozen=True, kw_only=True):
    """With one of the `flags`, each rank of a pod is a server, on the ports from the server's own upwards.

    The first of the `counts` that is set gives their number. A supervisor checks the health of all.
    """

    flags: tuple[str, ...]
    counts: tuple[str, ...]
    supervisor_flag: str
    supervisor_port: int


class KnownServer(msgspec.Struct, frozen=True, kw_only=True):
    """`program` and `image` are patterns. A setting is a flag, or else a variable.

    - `port_settings`: the first one that is set counts.
    - `port_override`: a variable that only some builds read, before all other settings.
    - `metrics_on`: the first one is added if none is set.
    - `own_drain`: the seconds for which the server finishes its requests after SIGTERM.
    """

    gauges: tuple[str, ...]
    program: str
    image: str
    port: int
    port_settings: tuple[str, ...] = ("--port",)
    port_override: str = ""
    page: str = "/metrics"
    config_flag: str = ""
    metrics_on: tuple[str, ...] = ()
    metrics_off: str = ""
    http_off: tuple[str, ...] = ()
    key_settings: tuple[str, ...] = ()
    own_drain: str = ""
    health: str = "/health"
    health_port: str = ""
    timeout: str = ""
    ranks: RankPorts | None = None


SERVERS: Final = {
    "vllm": KnownServer(
        gauges=("vllm:num_requests_running", "vllm:num_requests_waiting"),
        program=r"\bvllm[\s\\]+serve\b|\bvllm\.entrypoints\.",
        image="vllm[^/]*$",
        port=8000,
        config_flag="--config",
        metrics_off="--disable-log-stats",
        http_off=("--grpc", "--headless", "--uds"),
        own_drain="--shutdown-timeout",
        # As in vLLM's `DPSupervisor`.
        ranks=RankPorts(
            flags=("--data-parallel-multi-port-external-lb", "-dpm"),
            counts=("--data-parallel-size-local", "-dpl", "--data-parallel-size", "-dp"),
            supervisor_flag="--data-parallel-supervisor-port",
            supervisor_port=9256,
        ),
    ),
    "sglang": KnownServer(
        gauges=("sglang:num_running_reqs", "sglang:num_queue_reqs"),
        program=r"\bsglang[\s\\]+serve\b|\bsglang\.launch_server\b",
        image="sglang[^/]*$",
        port=30000,
        config_flag="--config",
        metrics_on=("--enable-metrics",),
        http_off=("--grpc-mode",),
        # Its health check takes up to 20 s during a long prefill.
        timeout="25s",
    ),
    "llama.cpp": KnownServer(
        gauges=("llamacpp:requests_processing", "llamacpp:requests_deferred"),
        program=r"\bllama-server\b",
        image=r"llama[.-]?(cpp|server)[^/]*$",
        port=8080,
        port_settings=("--port", "LLAMA_ARG_PORT"),
        metrics_on=("LLAMA_ARG_ENDPOINT_METRICS", "--metrics"),
        key_settings=("--api-key", "--api-key-file", "LLAMA_API_KEY"),
    ),
    "tgi": KnownServer(
        gauges=("tgi_batch_current_size", "tgi_queue_size"),
        program=r"\btext-generation-launcher\b",
        image=r"(text-generation-inference|\btgi\b)[^/]*$",
        port=80,
        port_settings=("--port", "-p", "PORT"),
        port_override="AIP_HTTP_PORT",
        # Its health check fails while the queue is full, which would take the busiest pods out.
        health="",
    ),
    "nim": KnownServer(
        gauges=("num_requests_running", "num_requests_waiting"),
        program=r"\b(nim_llm_sdk|vllm_nvext)\.entrypoints\.|\bnim-serve\b|/nim/start.server\.sh",
        # Only those of language models have these gauges.
        image=r"(^|/)nim/[^/]+/(?!.*(embed|rerank)).*(deepseek|gemma|gpt|instruct|llama|llm|mi[sx]tral"
        r"|nemotron-(\d|nano)|phi-|qwen)",
        port=8000,
        port_settings=("--port", "NIM_SERVER_PORT", "NIM_HTTP_API_PORT"),
        page="/v1/metrics",
        health="/v1/health/ready",
        health_port="NIM_HEALTH_PORT",
    ),
}
# These have no usable gauge, so only the proxy knows them.
OLLAMA: Final = KnownServer(
    gauges=(),
    program=r"\bollama[\s\\]+(serve|start)\b",
    image=r"(^|/)ollama(-ubi\d+)?([:@]|$)",
    port=11434,
    port_settings=("OLLAMA_HOST",),
)
TRITON: Final = KnownServer(
    gauges=(),
    program=r"^(exec )?((\S*/)?(mpirun|env|tini|nvidia_entrypoint\.sh) (\S+ )*)?(\S*/)?tritonserver( |$)",
    image=r"(^|/)tritonserver([:@]|$)",
    port=8000,
)
TRITON_PORTS: Final = {8000: "--http-port", 8001: "--grpc-port"}
DEAF_IMAGE: Final = re.compile(
    r"(text-generation-inference|/tgi)(@|:sha-|[:-].*gaudi|(:|-cu\d+\.)2[.-][0-3]\b)"
    r"|pytorch-tgi-inference|" + SERVERS["nim"].image
)
"""The entry script of these images starts the server without `exec`, or does in some versions."""
OTHER_PROGRAM: Final = re.compile(
    r"(?:^|/)(ollama|tritonserver|text-embeddings-inference|kubeai)(?:[:@]|$)"
)
"""Images and commands that have no known gauges, even if they run vLLM inside."""
_COMPANION: Final = re.compile("(router|proxy|exporter|operator|gateway)[^/]*$")
_GOOGLE_TGI: Final = re.compile(r"huggingface-text-generation-inference-cu\d+\.[2-9]")
_FIRST_NIMS: Final = re.compile(r":1\.[01](\.\d+)?(@|$)|/llama3-\d+b-instruct(:latest)?$")


def is_image_of(image: str, server: KnownServer) -> bool:
    is_other = _COMPANION.search(image) or OTHER_PROGRAM.search(image)
    return bool(re.search(server.image, image)) and not is_other


def as_built(name: str, image: str) -> KnownServer:
    """Return the server with the defaults of this image."""
    server = SERVERS[name]
    if name == "tgi" and _GOOGLE_TGI.search(image):
        return replace(
            server, port=8080, port_settings=(server.port_override, *server.port_settings)
        )
    if name == "nim" and _FIRST_NIMS.search(image):
        return replace(server, page="/metrics")
    return server
