"""`replicas inject` reads every rank of a vLLM that has a port for each."""

import pytest

from tests.support.builders.charts import server, service, workload

FLAG = "--data-parallel-multi-port-external-lb"


def vllm(arguments, probed=9256):
    container = server(
        command=["sh", "-c", f"exec vllm serve m {arguments}"],
        env=[{"name": "RANKS", "value": "3"}],
        readinessProbe={"httpGet": {"port": probed}},
    )
    return workload(container)


def ports(output):
    urls = (word for word in output.sidecar["args"] if word.startswith("--metrics-url="))
    return [int(url.rpartition(":")[2].removesuffix("/metrics")) for url in urls]


@pytest.mark.parametrize(
    ("arguments", "probed", "expected"),
    [
        (f"{FLAG} --data-parallel-size 8 --data-parallel-size-local 2", 9256, [8000, 8001]),
        ("-dpm -dp 6 -dpl $RANKS --port 7000", 7001, [7000, 7001, 7002]),
        (f"{FLAG} --data-parallel-size=2 --data-parallel-supervisor-port=81", 81, [8000, 8001]),
        ("--data-parallel-size 2 --data-parallel-size-local 2", 8000, [8000]),
    ],
)
def test_each_port_that_serves_requests_is_read(inject, arguments, probed, expected):
    output = inject([vllm(arguments, probed)])

    assert (ports(output), output.warnings) == (expected, "")


def test_probe_of_another_port_is_still_a_doubt(inject):
    assert "probes and Services use 8002" in inject([vllm(f"{FLAG} -dpl 2", 8002)]).warnings


def test_unknown_number_of_ranks_is_refused_until_the_pages_are_named(inject):
    objects = [vllm(f"{FLAG} -dpl $UNSET")]

    refused = inject(objects)
    named = inject(objects, "--server vllm --metrics-url http://127.0.0.1:8000/metrics")

    assert (refused.code, "their number is unknown" in refused.errors) == (2, True)
    assert (named.code, ports(named)) == (0, [8000])


def test_full_mode_checks_the_health_of_all_ranks_at_the_supervisor(inject):
    objects = [vllm(f"{FLAG} -dpl 2")]

    output = inject(objects, "--server vllm --target-load 4 --max 4 --service-account chat")

    assert "http://127.0.0.1:9256/health" in output.text
    assert "http://127.0.0.1:8001/metrics" in output.text


@pytest.mark.parametrize(("flags", "is_moved"), [(f"{FLAG} -dpl 2", False), ("", True)])
def test_proxy_does_not_move_the_ports_of_ranks(inject, flags, is_moved):
    targeting = service(ports=[{"name": "http", "port": 80, "targetPort": 7000}])

    output = inject([vllm(f"--port 7000 {flags}", 7000), targeting], "--proxy --force")

    assert ("--port 7000" not in str(output.pod["containers"][0]["command"])) == is_moved
