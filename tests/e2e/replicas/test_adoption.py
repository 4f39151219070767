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
}
TOOLS = (*KUBECTL, *HELM)
STEPS = {
    "kubectl": "kubectl apply:",
    "kubectl server-side": "kubectl apply --server-side",
    "kubectl forced": "kubectl apply --server-side",
    "helm 3": "Helm 3:",
    "helm 4": "kubectl apply --server-side",
}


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

    def apply(self, tool, options="", flags=""):
        """Release the chart, through `inject` if it has options."""
        if tool in KUBECTL:
            self.shell.run(f"{self._render(options)} | {KUBECTL[tool]} -n {self.namespace} -f -")
            return
        command = f"{HELM[tool]} chat ./chart -n {self.namespace} {self.values}"
        if options:
            command += " --post-renderer springtide"
            for word in self._inject(options).split():
                command += f" --post-renderer-args={shlex.quote(word)}"
        self.shell.run(f"{command} {flags}")

    def keep_count(self, tool, options=TARGET_LOAD):
        """Take the very step that `inject` prints for the tool."""
        (step,) = re.findall(rf"(?m)^For {STEPS[tool]}.*\n((?: .*\n)+)", self.printed(options))
        command, _, upgrade = step.partition("Then upgrade once with ")
        self.shell.run(command)
        if upgrade:
            self.apply(tool, options, upgrade.split()[0])

    def kubectl(self, arguments):
        return self.shell.run(f"kubectl -n {self.namespace} {arguments}")

    def helm(self, tool, arguments):
        self.shell.run(f"{HELM[tool].split()[0]} {arguments} -n {self.namespace}")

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

    with pytest.raises(AssertionError, match=r"would reset the count|post.?render"):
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

    release.keep_count(tool, options)
    assert release.get("deployment")["spec"] == before

    release.apply(tool, f"{options} --patch-file=patch.yaml")
    spec = release.get("deployment")["spec"]
    assert (spec["replicas"], len(spec["template"]["spec"]["containers"])) == (RUNNING, 2)

    release.kubectl("scale deployment chat --replicas=7")
    release.edit("--max-num-seqs=32", "--max-num-seqs=64")
    release.apply(tool, f"{options} --patch-file=patch.yaml")
    assert release.count == 7


@pytest.mark.parametrize("tool", HELM)
def test_rollback_to_a_revision_without_the_field_keeps_the_count(release, tool):
    release.start(tool)
    release.keep_count(tool)
    release.remove_count()
    release.apply(tool, TARGET_LOAD)
    release.apply(tool, f"{TARGET_LOAD} --drain-timeout=20m")
    release.kubectl("scale deployment chat --replicas=7")

    release.helm(tool, "rollback chat")

    assert release.count == 7


def test_helm_3_adopts_the_workload_with_the_proxy_and_deletes_it_only_at_the_end(release):
    options = f"{TARGET_LOAD} --proxy"
    release.start("helm 3")
    release.keep_count("helm 3", options)
    release.remove_count()

    release.apply("helm 3", options)
    assert "springtide-proxy" in str(release.get("deployment")["spec"])
    # This is the revision that leaves the workload out.
    release.helm("helm 3", "rollback chat 2")
    release.apply("helm 3", options)
    assert release.count == RUNNING

    release.helm("helm 3", "uninstall chat")
    assert not release.kubectl("get deployments -o name")


@pytest.mark.parametrize(("first", "second"), [("kubectl", "kubectl forced"), ("helm 3", "helm 4")])
def test_count_stays_when_the_next_apply_is_the_first_on_the_server_side(release, first, second):
    release.start(first)

    release.keep_count(second)
    release.remove_count()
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
