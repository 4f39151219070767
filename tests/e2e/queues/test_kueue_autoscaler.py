"""The autoscaler, with the chart's permissions, beside the real Kueue."""

import json

import pytest

from springtide.cli.main import run
from tests.e2e.support.autoscaler.sandbox import WAIT_S, running_sandbox
from tests.e2e.support.kueue import API, collection, start_kueue
from tests.support.builders.kueue import GPU, GROUP, flavor, job, queue, template
from tests.support.builders.node_groups import node_group, node_groups
from tests.support.harness.polling import consistently, eventually

pytestmark = [pytest.mark.kueue, pytest.mark.timeout(600)]


def gpu_group(pool):
    group = node_group(pool, {"pool": pool})
    group["template"]["capacity"][GPU] = "8"
    return group


def test_only_admitted_jobs_get_nodes_and_only_those_of_their_flavor(tmp_path, capsys, monkeypatch):
    with running_sandbox(tmp_path, has_extender=False) as sandbox:
        plane = sandbox.plane
        start_kueue(plane, with_provisioning=True)
        metadata = {"name": "gated", "namespace": "ml", "labels": {f"{GROUP}/queue-name": "q"}}
        pod = {"apiVersion": "v1", "kind": "Pod", "metadata": metadata, "spec": template(8)["spec"]}
        namespace = {"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": "ml"}}
        queues = queue("q", {"a": 0, "b": 4})
        for obj in (namespace, flavor("a"), flavor("b"), *queues, job("big", "q", 2, 8), pod):
            plane.create(collection(obj), obj)
        groups = sandbox.write("groups.yaml", node_groups(gpu_group("a"), gpu_group("b")))
        sandbox.start_autoscaler("--cloud-provider=kwok", f"--filename={groups}")

        eventually(
            lambda: str(plane.request("GET", f"{API}/workloads")),
            lambda text: text.count("> maximum capacity (4)") == 2,
            timeout_s=WAIT_S,
        )
        consistently(lambda: sandbox.created, lambda names: not names, for_s=5)

        # Every version to which Kueue converts its objects must give the same answer.
        reasons = []
        for served in plane.request("GET", f"/apis/{GROUP}")["versions"]:
            version = served["version"]
            kinds = ("clusterqueues", "localqueues", "resourceflavors", "workloads")
            lists = [plane.request("GET", f"/apis/{GROUP}/{version}/{kind}") for kind in kinds]
            run(["plan", str(groups), str(sandbox.write("queues.yaml", *lists)), "-o", "json"])
            reasons.append(
                [entry["reason"] for entry in json.loads(capsys.readouterr().out)["apart"]]
            )
        assert reasons[0] == reasons[-1]
        assert run(["plan", f"--kubeconfig={plane.kubeconfig('admin')}", "-A", str(groups)]) == 1
        assert "and the job needs 16" in capsys.readouterr().out
        assert f"at most 4 {GPU} in flavor b, and the job needs 16" in " ".join(reasons[0])

        # The commands of the guide "Check a job before you submit it".
        def check(*arguments):
            code = run(list(arguments))
            return code, " ".join(capsys.readouterr().out.split())

        monkeypatch.setenv("KUBECONFIG", str(plane.kubeconfig("admin")))
        manifest = str(sandbox.write("job.yaml", job("small", "q", 1, 4)))
        code, text = check("why", "-A", "-f", manifest, f"--groups={groups}")
        assert (code, "(1 pod of 4 GPUs) starts after adding 1 node to b:" in text) == (1, True), (
            text
        )
        assert (
            check(
                "why",
                "-A",
                "-f",
                manifest,
                "--allow-waiting",
                "--server-dry-run",
                f"--groups={groups}",
            )[0]
            == 0
        )
        code, text = check("why", "-n", "ml", "job/big", "--allow-waiting")
        assert (code, "GPUs) can never start" in text) == (1, True), text
        assert f"q {GPU} (b) 0 4 0 0 nodes" in check("headroom", "-A")[1]

        plane.patch(f"{API}/clusterqueues/q", queue("q", {"a": 0, "b": 24})[0])

        eventually(
            lambda: [
                item["status"]["phase"] for item in plane.request("GET", collection(pod))["items"]
            ],
            lambda phases: len(phases) == 3 and "Pending" not in phases,
            timeout_s=WAIT_S,
        )
        assert {name.partition("-")[0] for name in sandbox.created} == {"b"}
        sandbox.reset()
