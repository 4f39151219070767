"""Validation of a member's sections of ReplicasConfiguration."""

from pathlib import Path

import pytest

from springtide.replicas.member.configuration import read_configuration
from springtide.replicas.wire.config.member import EtcdEntry, check_etcd
from springtide.wire.errors import InvalidDocumentError
from springtide.wire.origin import Origin

RECIPE = Path(__file__).parents[5] / "examples" / "inference" / "llm.yaml"


@pytest.mark.parametrize(
    "url", ["http://[::1", "etcd-0:2379", "http://", "http://a:80000", "http://a:port"]
)
def test_invalid_url_is_reported_with_its_field(url: str) -> None:
    with pytest.raises(InvalidDocumentError, match=r"etcd.endpoints\[0\].*is not a valid URL"):
        check_etcd(EtcdEntry(endpoints=(url,)), Origin(source="member.yaml"), ("etcd",))


@pytest.mark.parametrize(
    ("old", "new", "message"),
    [
        ("http://127.0.0.1:8000", "127.0.0.1:8000", r"requests.url.*not a valid URL"),
        ('"vllm:num_requests_running", "vllm:num_requests_waiting"', "", "no gauge is listed"),
        ("_waiting", "_running", r"gauges\[1\].*listed twice"),
        ("_waiting", "_waiting{engine=0}", r"gauges\[1\].*not a valid selector"),
        ("_waiting", r"_waiting{engine!=\"0\"}", r"gauges\[1\].*not a valid selector"),
        ("_waiting", " waiting", r"gauges\[1\].*not a valid Prometheus metric name"),
        ("_waiting", r"_running{engine=\"0\"}", r"gauges\[1\].*listed twice"),
        ("http://127.0.0.1:8000/metrics", "[]", r"requests.url.*page once"),
        ("http://127.0.0.1:8000/metrics", "[http://a, http://a]", r"requests.url.*page once"),
        ("http://127.0.0.1:8000/health", "/health", r"requests.health.*not a valid URL"),
        ("quietTime: 35s", "quietTime: -1s", r"requests.quietTime.*too short"),
        ("  requests:", "  tls: {caFile: ca.crt}\n  requests:", "no URL uses https"),
        ("  requests:", "  stateful: http://127.0.0.1:1\n  requests:", "remove one of the two"),
    ],
)
def test_invalid_requests_section_is_reported_with_its_field(tmp_path, old, new, message):
    path = tmp_path / "llm.yaml"
    path.write_text(RECIPE.read_text().replace(old, new))

    with pytest.raises(InvalidDocumentError, match=message):
        read_configuration(str(path))
