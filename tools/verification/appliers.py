"""Applies manifests with the real kubectl and Helm."""

import json
import os
import subprocess
from collections.abc import Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from pathlib import Path

from tools.kubectl import helm_path
from tools.verification.api import ApiError, Object, path_of
from tools.verification.scenario import write_yaml
from tools.verification.testbed import Testbed

COMMAND_TIMEOUT_S = 120
RELEASE = "release"
CLIENT_SIDE = "kubectl"
KUBECTL_FLAGS = {
    CLIENT_SIDE: (),
    "server-side": ("--server-side",),
    "flux": ("--server-side", "--field-manager=kustomize-controller", "--force-conflicts"),
    "argo-cd": ("--server-side", "--field-manager=argocd-controller", "--force-conflicts"),
}
# Helm 4 applies on the server by default. Otherwise it patches, as Helm 3 does.
HELM_FLAGS = {"helm": (), "helm-client-side": ("--server-side=false",)}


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
            timeout=COMMAND_TIMEOUT_S,
            check=False,
        )
        printed = json.loads(process.stdout or '{"items": []}')
        for item in printed.get("items", [printed]):
            self._testbed.adopt(item)
        return process.stderr.strip() if process.returncode else ""


class Helm:
    """Installs or upgrades one release in a namespace, from a chart of the given documents."""

    def __init__(self, kubeconfig: Path, testbed: Testbed, namespace: str) -> None:
        self._kubeconfig, self._testbed, self._namespace = kubeconfig, testbed, namespace
        self._home = kubeconfig.with_name("helm")

    def template(self, documents: list[Object]) -> str:
        process = self._run(["template", RELEASE, self._chart(documents)])
        process.check_returncode()
        return process.stdout

    def upgrade(self, documents: list[Object], flags: Sequence[str], hook_timeout_s: float) -> str:
        """Return Helm's error, or ""."""
        arguments = ["upgrade", "--install", RELEASE, self._chart(documents), *flags]
        # Helm waits for its hooks, whose pods need the node agents.
        with ThreadPoolExecutor(1) as pool:
            future = pool.submit(self._run, [*arguments, f"--timeout={hook_timeout_s}s"])
            self._testbed.wait_while_active(future.done, COMMAND_TIMEOUT_S)
        for item in documents:
            located = item | {"metadata": item["metadata"] | {"namespace": self._namespace}}
            with suppress(ApiError):
                self._testbed.adopt(self._testbed.client.request("GET", path_of(located)))
        process = future.result()
        return process.stderr.strip() if process.returncode else ""

    def forget(self) -> None:
        """Delete the history of the release. The testbed deletes its objects."""
        path = f"/api/v1/namespaces/{self._namespace}/secrets?labelSelector=owner%3Dhelm"
        self._testbed.client.request("DELETE", path)

    def _chart(self, documents: list[Object]) -> str:
        chart = self._home / "chart"
        (chart / "templates").mkdir(parents=True, exist_ok=True)
        write_yaml(chart / "Chart.yaml", [{"apiVersion": "v2", "name": "app", "version": "1.0.0"}])
        write_yaml(chart / "templates" / "app.yaml", documents)
        return str(chart)

    def _run(self, arguments: Sequence[str]) -> subprocess.CompletedProcess[str]:
        return subprocess.run(
            [helm_path(), f"--kubeconfig={self._kubeconfig}", "-n", self._namespace, *arguments],
            # The user's settings and plugins must not apply.
            env={"HOME": str(self._home), "PATH": os.defpath, "GOGC": "400"},
            stdin=subprocess.DEVNULL,
            capture_output=True,
            text=True,
            timeout=COMMAND_TIMEOUT_S,
            check=False,
        )
