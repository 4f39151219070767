"""Applies manifests with the real kubectl, and sees whether the controllers get their pods running."""

import json
import subprocess
from collections.abc import Sequence
from pathlib import Path

from tools.verification.api import ApiError, Object, name_of, path_of
from tools.verification.scenario import Workload, workload_name
from tools.verification.testbed import Testbed

KUBECTL_TIMEOUT_S = 120


class Kubectl:
    """Runs kubectl against a testbed, which deletes what it creates at the end of a trial."""

    def __init__(self, program: Path, kubeconfig: Path, testbed: Testbed) -> None:
        self._program, self._kubeconfig, self._testbed = program, kubeconfig, testbed

    def context(self, namespace: str) -> Path:
        """Return a kubeconfig whose context has this namespace, or none."""
        document = json.loads(self._kubeconfig.read_text())
        document["contexts"][0]["context"]["namespace"] = namespace
        path = self._kubeconfig.with_name(f"context-{namespace}.json")
        path.write_text(json.dumps(document))
        return path

    def run(self, arguments: Sequence[str], documents: Sequence[Object] = ()) -> str:
        """Return kubectl's error, or ""."""
        cache = self._kubeconfig.with_name("kubectl-cache")
        process = subprocess.run(
            [
                self._program,
                f"--kubeconfig={self._kubeconfig}",
                f"--cache-dir={cache}",
                *arguments,
                "-o=json",
            ],
            input="\n".join(map(json.dumps, documents)),
            capture_output=True,
            text=True,
            timeout=KUBECTL_TIMEOUT_S,
            check=False,
        )
        printed = json.loads(process.stdout or '{"items": []}')
        for item in printed.get("items", [printed]):
            self._testbed.adopt(item)
        return process.stderr.strip() if process.returncode else ""

    def apply(self, documents: Sequence[Object], flags: Sequence[str] = ()) -> str:
        return self.run(["apply", "-f", "-", *flags], documents)


def bound_pods(testbed: Testbed, workload: Workload) -> int:
    return sum("nodeName" in pod["spec"] for pod in _pods(testbed, workload))


def failure(testbed: Testbed, workload: Workload, quiet_s: float) -> str:
    """Return "" once a workload runs in full, or its state once nothing has happened for a while."""
    if testbed.wait_while_active(lambda: _is_complete(testbed, workload), quiet_s):
        return ""
    pods = _pods(testbed, workload)
    for pod in pods:
        if "nodeName" not in pod["spec"]:
            messages = [item.get("message") for item in pod["status"].get("conditions", ())]
            return f"{name_of(pod)} stays pending: {messages}"
    return testbed.rejection(workload) or f"it stops with {len(pods)} pods"


def _pods(testbed: Testbed, workload: Workload) -> list[Object]:
    return [
        pod
        for pod in testbed.pods()
        if (pod["metadata"]["namespace"], workload_name(name_of(pod)))
        == (workload.namespace, workload.name)
    ]


def _is_complete(testbed: Testbed, workload: Workload) -> bool:
    pods = _pods(testbed, workload)
    if not pods or any(pod["status"]["phase"] != "Running" for pod in pods):
        return False
    if workload.kind == "Pod":
        return True
    try:
        stored = testbed.client.request("GET", path_of(workload.objects()[-1]))
    except ApiError:
        return False
    spec, status = stored["spec"], stored["status"]
    if workload.kind == "Job":
        return len(pods) == min(spec["parallelism"], spec.get("completions", spec["parallelism"]))
    strategy = spec.get("updateStrategy", {})
    kept = strategy.get("rollingUpdate", {}).get("partition", 0)
    updated = 0 if strategy.get("type") == "OnDelete" else spec["replicas"] - kept
    return (
        status.get("observedGeneration") == stored["metadata"]["generation"]
        and len(pods) == status.get("replicas") == status.get("readyReplicas") == spec["replicas"]
        and status.get("updatedReplicas", 0) >= updated
    )
