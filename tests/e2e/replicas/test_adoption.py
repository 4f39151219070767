"""A user who follows what `inject` prints keeps the running count, with real kubectl and Helm."""

import json
import re
import shlex
import shutil

import pytest

from tests.e2e.support.commands import PlaneOptions
from tests.e2e.support.replicas.inference_workload import EXAMPLE
from tests.e2e.support.replicas.monitoring_crds import install_monitoring_crds
from tests.support.harness.rollout_guide import Shell
from tools.kubectl import helm3_path, helm_path

pytestmark = pytest.mark.timeout(300)
RUNNING = 6
TARGET_LOAD = "--target-load=24 --min=2 --max=8"
THROUGH_HPA = "--config=replicas.yaml --allow-scale-down"
KUBECTL = {
    "kubectl": "kubectl apply",
    "kubectl server-side": "kubectl apply --server-side",
    "kubectl forced": "kubectl apply --server-side --force-conflicts",
}
HELM = {
    "helm 3": "helm3 upgrade --install",
    "helm 4": "helm upgrade --install --server-side=true",
    "helm 4 client-side": "helm upgrade --install --server-side=false",
}
TOOLS = (*KUBECTL, *HELM)


@pytest.fixture(scope="module")
def plane(planes):
    plane = planes(PlaneOptions())
    install_monitoring_crds(plane)
    return plane


class Release:
    """The example chart in a namespace of its own. Like many charts, it always sets the count."""

    def __init__(self, shell, namespace):
        self.shell, self.namespace = shell, namespace
        self.template = shell.folder / "chart/templates/chat.yaml"
        self.edit("spec:\n  selector:\n", "spec:\n  replicas: {{ .Values.count }}\n  selector:\n")
        self.values = "--set autoscaling.enabled=false --set count=1"
        shell.run(f"kubectl create namespace {namespace}\nhelm plugin install ./helm-plugin")

    def edit(self, old, new):
        text = self.template.read_text()
        assert text.count(old) == 1
        self.template.write_text(text.replace(old, new))

    def remove_count(self):
        self.edit("  replicas: {{ .Values.count }}\n", "")

    def _inject(self, options):
        return f"replicas inject -f- --image=i:1 --server=vllm -n{self.namespace} {options}"

    def _render(self, options):
        command = f"helm template chat ./chart {self.values}"
        return f"{command} | springtide {self._inject(options)}" if options else command

    def printed(self, options):
        """Return what `inject` tells the user."""
        return self.shell.run(f"{self._render(options)} 2>&1 >/dev/null || true")

    def apply(self, tool, options=""):
        """Release the chart, through `inject` if it has options."""
        if tool in KUBECTL:
            self.shell.run(f"{self._render(options)} | {KUBECTL[tool]} -n {self.namespace} -f -")
            return
        command = f"{HELM[tool]} chat ./chart -n {self.namespace} {self.values}"
        if options:
            command += " --post-renderer springtide"
            for word in self._inject(options).split():
                command += f" --post-renderer-args={shlex.quote(word)}"
        self.shell.run(command)

    def keep_count(self, options=TARGET_LOAD):
        """Run the very command that `inject` prints."""
        (command,) = re.findall(r"(?m)^ +(springtide .*)", self.printed(options))
        return self.shell.run(command)

    def kubectl(self, arguments):
        return self.shell.run(f"kubectl -n {self.namespace} {arguments}")

    def get(self, kind):
        return json.loads(self.kubectl(f"get {kind} chat -o json"))

    @property
    def count(self):
        return self.get("deployment")["spec"]["replicas"]

    def start(self, tool, *, is_scaled=False):
        """Only an autoscaler that has changed the count manages the field."""
        if not is_scaled:
            self.values += f" --set count={RUNNING}"
        self.apply(tool)
        if is_scaled:
            self.kubectl(f"scale deployment chat --replicas={RUNNING}")


@pytest.fixture
def release(plane, tmp_path):
    if not helm3_path().exists():
        pytest.skip("Helm 3 not found: run `make helm3` or set SPRINGTIDE_HELM3.")
    shell = Shell(tmp_path, EXAMPLE, KUBECONFIG=str(plane.kubeconfig("admin")), HOME=str(tmp_path))
    (tmp_path / "bin/helm").symlink_to(helm_path())
    # Helm 3 would take Helm 4's plugin for a broken one.
    helm3 = tmp_path / "bin/helm3"
    helm3.write_text(f'#!/bin/sh\nHELM_PLUGINS={tmp_path}/none exec {helm3_path()} "$@"\n')
    shutil.copymode(helm3_path(), helm3)
    return Release(shell, tmp_path.name.lower().replace("_", "-"))


@pytest.mark.parametrize("tool", TOOLS)
def test_removing_the_field_without_the_step_leaves_one_pod(release, tool):
    release.start(tool)

    release.remove_count()
    release.apply(tool, TARGET_LOAD)

    assert release.count == 1


@pytest.mark.parametrize("tool", TOOLS)
def test_input_with_a_count_is_not_applied(release, tool):
    release.start(tool, is_scaled=True)
    before = release.get("deployment")

    with pytest.raises(AssertionError, match=r"keep-count|post.?render"):
        release.apply(tool, f"{TARGET_LOAD} --force")

    assert release.get("deployment") == before


@pytest.mark.parametrize(
    ("is_scaled", "options"), [(False, TARGET_LOAD), (True, THROUGH_HPA)], ids=["leader", "hpa"]
)
@pytest.mark.parametrize("tool", TOOLS)
def test_printed_step_keeps_the_count_in_every_apply(release, tool, is_scaled, options):
    release.start(tool, is_scaled=is_scaled)
    (patch,) = re.findall(r"--patch-file with `(.*)`", release.printed(options))
    (release.shell.folder / "patch.yaml").write_text(patch)
    before = release.get("deployment")["spec"]

    release.keep_count(options)
    assert release.get("deployment")["spec"] == before

    release.apply(tool, f"{options} --patch-file=patch.yaml")
    spec = release.get("deployment")["spec"]
    assert (spec["replicas"], len(spec["template"]["spec"]["containers"])) == (RUNNING, 2)

    release.kubectl("scale deployment chat --replicas=7")
    release.edit("--max-num-seqs=32", "--max-num-seqs=64")
    release.apply(tool, f"{options} --patch-file=patch.yaml")
    assert release.count == 7


@pytest.mark.parametrize("tool", HELM)
def test_rollback_keeps_the_count_also_to_a_revision_that_had_the_field(release, tool):
    release.start(tool, is_scaled=True)
    release.remove_count()
    release.keep_count()
    release.apply(tool, TARGET_LOAD)
    program = HELM[tool].split()[0]

    for revision, containers in ((1, 1), (2, 2)):
        release.shell.run(f"{program} rollback chat {revision} -n {release.namespace}")

        spec = release.get("deployment")["spec"]
        assert spec["replicas"] == RUNNING
        assert len(spec["template"]["spec"]["containers"]) == containers


@pytest.mark.parametrize(("first", "second"), [("kubectl", "kubectl forced"), ("helm 3", "helm 4")])
def test_count_stays_when_the_next_apply_is_the_first_on_the_server_side(release, first, second):
    release.start(first)
    release.remove_count()

    assert "Removed spec.replicas" in release.keep_count()
    assert "Removed spec.replicas" not in release.keep_count()
    release.apply(second, TARGET_LOAD)

    assert release.count == RUNNING


@pytest.mark.parametrize("tool", TOOLS)
def test_new_release_upgrades_after_the_printed_change_of_the_service(release, tool):
    release.remove_count()
    release.apply(tool, TARGET_LOAD)
    release.kubectl(f"scale deployment chat --replicas={RUNNING}")
    printed = release.printed(TARGET_LOAD)

    if tool == "kubectl":
        release.shell.run(printed.splitlines()[-1])
    else:
        labels = re.findall(r'(?m)^ +(\w+: "1")$', printed)
        values = release.shell.folder / "chart/values.yaml"
        values.write_text(
            values.read_text().replace("app: chat", ", ".join(["app: chat", *labels]))
        )
        release.apply(tool, TARGET_LOAD)
    release.edit("--max-num-seqs=32", "--max-num-seqs=64")
    release.apply(tool, TARGET_LOAD)

    selector = {"app": "chat", "hpa_scaling_target": "1", "hpa_scaling_ready": "1"}
    assert (release.get("service")["spec"]["selector"], release.count) == (selector, RUNNING)


def test_step_fails_if_it_cannot_protect_the_count(release):
    command = f"springtide replicas keep-count deploy/chat -n {release.namespace} 2>&1 || echo $?"
    assert release.shell.run(command).endswith("A new workload needs no such step.\n2\n")

    release.start("helm 3")
    release.kubectl("delete secrets --all")

    assert re.search(r"no Secret of the Helm release chat.*\n1\n", release.shell.run(command))
