"""The guides' advice keeps a running workload's count and endpoints, with real kubectl and Helm."""

import pytest

from tests.e2e.support.commands import PlaneOptions
from tests.e2e.support.helm_cluster import helm
from tests.e2e.support.replicas.monitoring_crds import install_monitoring_crds
from tests.support.harness.rollout_guide import FILES, Shell, blocks, guide

pytestmark = pytest.mark.timeout(300)


@pytest.fixture(scope="module")
def plane(planes):
    plane = planes(PlaneOptions())
    install_monitoring_crds(plane)
    return plane


@pytest.fixture
def shell(plane, tmp_path):
    shell = Shell(tmp_path, KUBECONFIG=str(plane.kubeconfig("admin")))
    shell.run("kubectl delete statefulsets,secrets --all")
    return shell


def advice(word):
    """Return the block of the rollout guide that has this word."""
    (lines,) = [lines for _, lines in blocks(guide()) if word in "".join(lines)]
    return "\n".join(lines)


def manifest(replicas_field):
    text = (FILES / "statefulset.yaml").read_text()
    return text.replace("\nspec:\n", f"\nspec:\n{replicas_field}\n")


def count(shell):
    return int(shell.run("kubectl get statefulset chat -o jsonpath={.spec.replicas}"))


@pytest.mark.parametrize(("follows_advice", "expected"), [(True, 3), (False, 1)])
@pytest.mark.parametrize(
    ("flag", "word"), [("", "set-last-applied"), ("--server-side", "--field-manager")]
)
def test_kubectl_keeps_the_count_only_with_the_advice(shell, flag, word, follows_advice, expected):
    (shell.folder / "running.yaml").write_text(manifest("  replicas: 3"))
    shell.run(f"kubectl apply {flag} -f running.yaml")

    if follows_advice:
        shell.run(advice(word))
    shell.run(f"kubectl apply {flag} -f statefulset.yaml")

    assert count(shell) == expected


def test_editing_the_last_applied_manifest_keeps_the_count(shell):
    (shell.folder / "running.yaml").write_text(manifest("  replicas: 3"))
    shell.run("kubectl apply -f running.yaml")

    editor = "KUBE_EDITOR='sed -i.bak /replicas:/d'"
    shell.run(f"{editor} kubectl apply edit-last-applied statefulset chat")
    shell.run("kubectl apply -f statefulset.yaml")

    assert count(shell) == 3


@pytest.mark.parametrize(
    ("flag", "step", "expected"),
    [
        ("--server-side=true", "none", 1),
        ("--server-side=true", "lookup", 3),
        ("--server-side=true", "second manager", 3),
        ("--server-side=false", "none", 1),
        ("--server-side=false", "lookup", 3),
    ],
)
def test_helm_keeps_the_count_only_with_the_advice(plane, shell, flag, step, expected):
    chart = shell.folder / "chart"
    (chart / "templates").mkdir(parents=True)
    (chart / "Chart.yaml").write_text("{apiVersion: v2, name: chat, version: 1.0.0}")

    def upgrade(replicas_field):
        (chart / "templates/chat.yaml").write_text(manifest(replicas_field))
        access = ("--kubeconfig", plane.kubeconfig("admin"))
        helm("upgrade", "--install", "chat", chart, flag, *access)

    field = advice("lookup") if step == "lookup" else ""
    upgrade("  replicas: 3")
    if step == "second manager":
        shell.run(advice("--field-manager"))
    upgrade(field)
    assert count(shell) == expected

    shell.run("kubectl scale statefulset chat --replicas=5")
    upgrade(field)
    assert count(shell) == 5
