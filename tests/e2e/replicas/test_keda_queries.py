"""The query of the generated ScaledObject, evaluated by promtool."""

import shutil
import subprocess

import pytest
import yaml

from springtide.replicas.apps.manifests.keda import build_query
from springtide.replicas.engine.export import WORKLOAD_FLOOR
from tests.support.builders.replica_manifests import resolved_options, settings

LABELS = {"k8s_namespace_name": "game", "hpa_target_kind": "StatefulSet", "hpa_target_name": "chat"}


def series(values, **labels):
    """Return a series with a sample each second. The query runs at second 100."""
    text = ",".join(f'{name}="{value}"' for name, value in (LABELS | labels).items())
    return {"series": f"{WORKLOAD_FLOOR}{{{text}}}", "values": values}


CASES = {
    "no member": ([], None),
    "members disagree": ([series("2x100"), series("3x100", instance="b")], 3),
    "scraped twice": ([series("3x100", job="a"), series("3x100", job="b")], 3),
    "one scrape fails": ([series("3x100"), series("3x90 stale", instance="b")], 3),
    "all scrapes fail": ([series("3x90 stale")], None),
    "sample of 60 s": ([series("1x40")], 1),
    "sample of 61 s": ([series("1x39")], None),
    "old sample of a deleted pod": ([series("1x100"), series("3x39", instance="b")], 1),
    "nothing holds state": ([series("0x100")], 0),
    "only other workloads": ([series("1x100", **{label: "other"}) for label in LABELS], None),
}


@pytest.mark.parametrize(("inputs", "floor"), CASES.values(), ids=CASES)
def test_floor_is_the_highest_recent_sample_or_absent(inputs, floor, tmp_path):
    promtool = shutil.which("promtool") or pytest.skip("There is no promtool: install prometheus.")
    check = {
        "expr": build_query(WORKLOAD_FLOOR, settings(), resolved_options()),
        "eval_time": "100s",
        "exp_samples": [] if floor is None else [{"labels": "{}", "value": floor}],
    }
    test = {"interval": "1s", "input_series": inputs, "promql_expr_test": [check]}
    file = tmp_path / "test.yaml"
    file.write_text(yaml.safe_dump({"evaluation_interval": "1s", "tests": [test]}))

    subprocess.run([promtool, "test", "rules", file], check=True)
