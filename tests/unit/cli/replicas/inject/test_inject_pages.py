"""The metrics page that `replicas inject` derives, turns on, doubts or refuses."""

import pytest

from tests.support.builders.charts import mounting, obj, server, service, workload

TGI = "huggingface/text-generation-inference:3.0.1"
GOOGLE_TGI = "huggingface-text-generation-inference-cu124.2-4.ubuntu2204.py311"
NIM = "nim/meta/llama-3.1-8b-instruct:1.8"


def shell(script, *arguments):
    return workload(server(command=["bash", "-c", script, *arguments]))


def with_variables(image, **values):
    return workload(server(image=image, env=[{"name": k, "value": v} for k, v in values.items()]))


def targeting(port):
    return service(ports=[{"port": 80, "targetPort": port}])


@pytest.mark.parametrize(
    ("name", "objects", "page"),
    [
        ("vllm", [shell("ray start --port=6379 && vllm serve $MODEL")], "8000/metrics"),
        ("vllm", [shell("export P=${Q:-81}; vllm serve m --port \\\n $P")], "81/metrics"),
        ("vllm", [shell('A=(m); A+=(--port 82); vllm serve "${A[@]}"')], "82/metrics"),
        ("vllm", [shell('vllm serve "$@"', "sh", "--port=83")], "83/metrics"),
        (
            "vllm",
            mounting(server(args=["--config=/c/a.yaml"]), "/c/a.yaml", "port: 84"),
            "84/metrics",
        ),
        ("vllm", [workload(server(args=["--config=/unseen"])), targeting(85)], "85/metrics"),
        ("vllm", [workload(server(), {"name": "proxy"}), targeting(8080)], "8000/metrics"),
        ("tgi", [workload(server(image=TGI, args=["-p", "86"]))], "86/metrics"),
        ("tgi", [with_variables(TGI, AIP_HTTP_PORT="8000"), targeting(8000)], "8000/metrics"),
        ("tgi", [with_variables(TGI, AIP_HTTP_PORT="8000"), targeting(80)], "80/metrics"),
        ("tgi", [with_variables(GOOGLE_TGI, AIP_HTTP_PORT="87", PORT="1")], "87/metrics"),
        ("tgi", [with_variables(GOOGLE_TGI)], "8080/metrics"),
        (
            "tgi",
            [
                workload(server(image=TGI, envFrom=[{"configMapRef": {"name": "chat"}}])),
                obj("ConfigMap", data={"PORT": "88"}),
            ],
            "88/metrics",
        ),
        ("vllm", [shell('ray start --port=6379; C="vllm serve m"; exec $C')], "8000/metrics"),
        (
            "vllm",
            [shell("if a; then P=1; fi; vllm serve --port ${P:-2}"), targeting(2)],
            "2/metrics",
        ),
        (
            "nim",
            [
                workload(server(image=NIM, startupProbe={"httpGet": {"port": 8001}})),
                targeting(8000),
            ],
            "8000/v1/metrics",
        ),
        ("nim", [with_variables(NIM, NIM_SERVER_PORT="89")], "89/v1/metrics"),
    ],
)
def test_page_follows_all_that_the_input_shows(inject, name, objects, page):
    output = inject(objects, f"--server {name}")

    assert output.sidecar["args"][2] == f"--metrics-url=http://127.0.0.1:{page}"
    assert output.warnings == ""


@pytest.mark.parametrize(
    ("name", "objects", "words"),
    [
        ("vllm", [shell("vllm serve m --port 81"), targeting(82)], "Services use 82"),
        ("vllm", [shell("vllm serve --config /unseen")], "configuration is not in the input"),
        ("vllm", [shell("if a; then H=--headless; fi; vllm serve m $H")], "passes --headless"),
        ("vllm", [workload(server(args=["--model=m"])), targeting(4180)], "listen on 8000, but"),
        ("vllm", [shell("vllm serve a & vllm serve b --port 8001")], "only some of its commands"),
        (
            "tgi",
            [workload(server(image="chat-for-tgi", envFrom=[{}])), targeting(9000)],
            "nothing moves it from 80",
        ),
        ("sglang", [shell("sglang serve --nnodes 2")], "spans several pods"),
        ("sglang", [workload(server(image="my-sglang"))], "without --enable-metrics"),
    ],
)
def test_doubtful_page_is_named_until_it_is_confirmed(inject, name, objects, words):
    confirmed = inject(objects, f"--server {name} --metrics-url http://127.0.0.1:81/metrics")

    assert words in inject(objects, f"--server {name}").warnings
    assert confirmed.warnings == ""


@pytest.mark.parametrize(
    ("fields", "option", "words"),
    [
        ({"args": ["--grpc"]}, "", "with --grpc"),
        ({"readinessProbe": {"grpc": {"port": 8000}}}, "", "with gRPC"),
        ({"image": "nvidia/tritonserver:24.08-vllm-python-py3"}, "", "runs tritonserver"),
        ({"args": ["--disable-log-stats"]}, "--metrics-url http://[::1]/m", "exports no gauges"),
    ],
)
def test_page_that_cannot_work_is_refused_unless_forced(inject, fields, option, words):
    refused, forced = (
        inject([workload(server(**fields))], f"--server vllm {option} {flag}")
        for flag in ("", "--force")
    )

    assert (refused.code, refused.text, "pass --force" in refused.errors) == (2, "", True)
    assert words in forced.warnings


@pytest.mark.parametrize(
    ("name", "command", "fields"),
    [
        ("sglang", ["sglang", "serve"], {"args": ["--enable-metrics"]}),
        (
            "sglang",
            ["sh", "-c", "sglang serve 2>&1 # a\n"],
            {"command": ["sh", "-c", "exec sglang serve --enable-metrics 2>&1 # a\n"]},
        ),
        (
            "llama.cpp",
            ["llama-server"],
            {"env": [{"name": "LLAMA_ARG_ENDPOINT_METRICS", "value": "1"}]},
        ),
    ],
)
def test_metrics_are_turned_on_once(inject, name, command, fields):
    output = inject([workload(server(command=command))], f"--server {name}")

    assert fields.items() <= output.pod["containers"][0].items()
    assert (inject(output.text, f"--server {name}").text, output.warnings) == (output.text, "")


def test_nim_of_an_unknown_model_is_named(inject):
    warnings = inject([with_variables("nim/nvidia/llama-3.2-nv-embedqa")], "--server nim").warnings

    assert "neither the image nor" in warnings
    assert "may hold SIGTERM back" in warnings
