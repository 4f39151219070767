"""Disruption budgets that the user may not list are unknown, not absent."""

import json

import pytest

from springtide.cli.main import run
from tests.support.builders.half_used import HALF_USED, node, pod
from tests.support.fakes.list_server import PATHS, api_server, kubeconfig, status

BUDGETS = "PodDisruptionBudget"


@pytest.fixture
def ask(tmp_path, capsys):
    def ask(*arguments, objects=HALF_USED, forbidden=BUDGETS, output="json"):
        with api_server(objects) as server:
            if forbidden:
                server.scripted[PATHS[forbidden]] = [status(403)]
            config = kubeconfig(tmp_path / "config", server.url)
            code = run([*arguments, "--kubeconfig", config, "-o", output])
        printed = capsys.readouterr()
        return code, json.loads(printed.out) if output == "json" else printed

    return ask


def reasons(report):
    return {entry["name"]: entry["reason"] for entry in report["kept"]}


def test_a_node_whose_pods_must_move_is_not_evaluated(ask):
    code, report = ask("consolidate")

    assert (code, report["removable"]) == (1, [])
    assert reasons(report) == {"a": "NotEvaluated", "b": "NotEvaluated"}


def test_no_name_is_printed_for_a_drain(ask):
    code, printed = ask("consolidate", "--allow-incomplete", output="name")

    assert (code, printed.out.strip()) == (0, "")
    assert "poddisruptionbudgets.policy: listing is forbidden" in printed.err


@pytest.mark.parametrize("forbidden", ["", "StorageClass", "NodePool"])
def test_a_node_can_go_if_its_budgets_were_listed(forbidden, ask):
    code, report = ask("consolidate", forbidden=forbidden)

    assert (code, len(report["removable"])) == (0, 1)


def test_a_node_with_only_a_daemon_can_go_beside_a_full_one(ask):
    objects = [node("a"), node("b"), pod("one", "a", 4), pod("agent", "b", 0, "DaemonSet")]

    code, printed = ask("consolidate", objects=objects, output="name")

    assert (code, printed.out) == (0, "node/b\n")


def test_a_full_list_from_a_file_replaces_the_forbidden_one(ask, tmp_path):
    path = tmp_path / "budgets.json"
    path.write_text(json.dumps({"apiVersion": "policy/v1", "kind": f"{BUDGETS}List", "items": []}))

    code, report = ask("consolidate", str(path))

    assert (code, len(report["removable"])) == (0, 1)


def test_a_karpenter_node_is_not_evaluated_if_its_pool_is_forbidden(ask):
    empty = node("a", "karpenter.sh/nodepool")
    empty["metadata"]["labels"]["karpenter.sh/initialized"] = "true"

    code, report = ask("consolidate", objects=[empty], forbidden="NodePool")

    assert (code, reasons(report)) == (1, {"a": "NotEvaluated"})


@pytest.mark.parametrize(("forbidden", "nodes"), [("", 1), (BUDGETS, 0)])
def test_usage_succeeds_and_promises_a_saving_only_with_budgets(forbidden, nodes, ask):
    code, report = ask("usage", forbidden=forbidden)

    (pool,) = report["pools"]
    assert (code, pool["removableNodes"], pool["monthlySaving"] > 0) == (0, nodes, bool(nodes))


@pytest.mark.parametrize("forbidden", ["", BUDGETS])
def test_plan_recommends_evictions_only_with_budgets(forbidden, ask):
    code, report = ask("plan", objects=[*HALF_USED, pod("whole", gpus=4)], forbidden=forbidden)

    assert (code, bool(report.get("moves"))) == (0, not forbidden)


@pytest.mark.parametrize("flags", [[], ["--anonymise"]], ids=["plain", "anonymized"])
@pytest.mark.parametrize(("forbidden", "code"), [("", 0), (BUDGETS, 1)])
def test_a_snapshot_records_that_budgets_were_forbidden(flags, forbidden, code, ask, tmp_path):
    path = tmp_path / "snapshot.json"
    path.write_text(json.dumps(ask("snapshot", *flags, forbidden=forbidden)[1]))

    assert run(["consolidate", str(path)]) == code
    assert run(["why", "-f", str(path)]) == 0
