"""The commands of the inference guides, with real kubectl and Helm. No controller runs here."""

import json
import re
import shlex

import pytest

from tests.e2e.support.commands import PlaneOptions
from tests.e2e.support.helm_cluster import helm_path
from tests.e2e.support.replicas.inference_workload import EXAMPLE
from tests.e2e.support.replicas.monitoring_crds import (
    DEFINITIONS,
    definition,
    install_monitoring_crds,
)
from tests.support.builders.charts import service, workload
from tests.support.harness.rollout_guide import Shell

pytestmark = pytest.mark.timeout(300)
POLICIES = "validatingadmissionpolicies,validatingadmissionpolicybindings"
KINDS = "deployments,services,serviceaccounts,roles,rolebindings,secrets,scaledobjects"
GUIDES = EXAMPLE.parents[1] / "docs/guides"
LIGHT_MODE = GUIDES / "replicas-inference.md"
FULL_MODE = GUIDES / "replicas-hpa.md"
TARGET_LOAD = GUIDES / "replicas-sessions.md"
RELEASES = GUIDES / "replicas-helm.md"


@pytest.fixture(scope="module")
def plane(planes):
    plane = planes(PlaneOptions())
    install_monitoring_crds(plane)
    plane.create(DEFINITIONS, definition("ScaledObject", "scaledobjects", "keda.sh/v1alpha1"))
    return plane


@pytest.fixture
def shell(plane, tmp_path):
    shell = Shell(tmp_path, EXAMPLE, KUBECONFIG=str(plane.kubeconfig("admin")), HOME=str(tmp_path))
    (tmp_path / "bin/helm").symlink_to(helm_path())
    shell.run(f"kubectl delete {KINDS},configmaps --field-selector metadata.name!=kubernetes")
    shell.run(f"kubectl delete {POLICIES} --all")
    return shell


def section(guide, heading):
    return guide.read_text().split(f"## {heading}\n")[1].partition("\n##")[0]


def commands(guide, heading):
    """Return the commands under a heading of a guide."""
    return re.findall(r"(?m)^(?:kubectl|helm|mkdir) (?:.*[\\&]\n)*.*", section(guide, heading))


def pod_spec(shell):
    return json.loads(shell.run("kubectl get deployment chat -o json"))["spec"]["template"]["spec"]


def remove_account(shell):
    shell.run("sed -i /serviceAccountName/d chart/templates/chat.yaml")


def test_light_mode_gets_its_permissions_and_leaves_no_trace_in_the_pods(shell):
    remove_account(shell)
    shell.run("helm template chat ./chart | kubectl apply -f -")
    before = pod_spec(shell)
    (apply,) = commands(LIGHT_MODE, "1. Add the sidecar")
    check, _ = commands(LIGHT_MODE, "2. Check that idle pods go first")

    shell.run(f"{apply}\n{check}")

    assert len(pod_spec(shell)["containers"]) == 2
    shell.run("kubectl auth can-i patch pods --as system:serviceaccount:default:chat-replicas")
    shell.run(apply.replace("kubectl apply", "kubectl diff"))
    release, _, *deletions = commands(LIGHT_MODE, "Remove the sidecar")
    shell.run("\n".join([release, *deletions]))
    assert pod_spec(shell) == before
    assert "replicas" not in shell.run(f"kubectl get roles,rolebindings,{POLICIES} -o name")


@pytest.mark.parametrize("heading", ["1. Add the sidecar", "If clients keep their connections"])
def test_the_guide_shows_what_its_command_prints(shell, heading):
    shell.run("helm template chat ./chart | kubectl apply -f -")
    (apply,) = commands(LIGHT_MODE, heading)
    (shown,) = re.findall(r"(?s)```text\n(.*?)```", section(LIGHT_MODE, heading))

    output = shell.run(f"({apply}) 2>&1")

    assert set(shown.splitlines()) <= set(output.splitlines())


def test_sessions_guide_prints_what_it_shows_and_its_way_back_leaves_nothing(shell):
    (apply,) = commands(TARGET_LOAD, "1. Add the sidecar")
    (shown,) = re.findall(r"(?s)```text\n(.*?)```", section(TARGET_LOAD, "1. Add the sidecar"))

    assert shown in shell.run(f"({apply}) 2>&1")

    for heading in ("2. Change the Service", "Remove the sidecar"):
        for command in commands(TARGET_LOAD, heading):
            if "rollout status" not in command:
                shell.run(command)
    assert len(pod_spec(shell)["containers"]) == 1
    left = shell.run(f"kubectl get {KINDS},{POLICIES},configmaps -o wide")
    assert not re.search("-replicas|hpa_scaling", left)


@pytest.mark.parametrize("is_server_side", ["true", "false"])
def test_helm_adds_the_sidecar_and_rolls_it_back(shell, is_server_side):
    remove_account(shell)
    shell.run(f"helm install chat ./chart --server-side={is_server_side}")
    before = pod_spec(shell)

    for command in commands(RELEASES, "If Helm manages the release"):
        shell.run(f"bash -c {shlex.quote(command)}")

    assert len(pod_spec(shell)["containers"]) == 2
    shell.run("helm rollback chat 1")
    assert pod_spec(shell) == before
    assert "replicas" not in shell.run(f"kubectl get {KINDS},{POLICIES} -o name")


def test_releases_of_one_name_have_a_policy_each_if_inject_gets_their_namespaces(shell):
    plugin, upgrade = commands(RELEASES, "If Helm manages the release")
    shell.run(plugin)
    for name in ("staging", "live"):
        scope = f"-n {name} --create-namespace --post-renderer-args=--namespace={name}"
        shell.run(f"bash -c {shlex.quote(f'{upgrade} {scope}')}")

    shell.run("helm uninstall chat -n staging")

    left = shell.run(f"kubectl get {POLICIES} -o name").split()
    assert [name.partition("/")[2] for name in left] == ["springtide-replicas.live.chat"] * 2


def test_helm_guide_keeps_the_count_and_upgrades_after_its_change_of_the_service(shell):
    plugin, _ = commands(RELEASES, "If Helm manages the release")
    shell.run(f"{plugin}\nhelm install chat ./chart\nkubectl scale deployment chat --replicas=6")
    add, _ = commands(RELEASES, "2. Add the sidecar")
    (select,) = commands(RELEASES, "3. Change the Service in the chart")

    for command in (add, select, select):
        shell.run(f"bash -c {shlex.quote(command)}")

    assert shell.run("kubectl get deployment chat -o jsonpath={.spec.replicas}") == "6"
    selector = json.loads(shell.run("kubectl get service chat -o jsonpath={.spec.selector}"))
    assert selector == {"app": "chat", "hpa_scaling_target": "1", "hpa_scaling_ready": "1"}


def test_helm_keeps_the_account_that_the_option_names(shell):
    remove_account(shell)
    plugin, upgrade = commands(RELEASES, "If Helm manages the release")
    upgrade += " --post-renderer-args=--service-account=drainer"

    for command in (plugin, upgrade, upgrade):
        shell.run(f"bash -c {shlex.quote(command)}")

    assert pod_spec(shell)["serviceAccountName"] == "drainer"
    assert "serviceaccount/drainer" in shell.run("kubectl get serviceaccounts -o name")


@pytest.mark.parametrize(
    ("protocols", "option"),
    [(("TCP", "UDP"), ""), (("TCP", "UDP"), "--server-side"), (("UDP", "TCP"), "--server-side")],
)
def test_udp_keeps_its_number_when_the_proxy_is_added_and_removed(shell, protocols, option):
    names = {"TCP": "http", "UDP": "media"}
    ports = [{"name": names[protocol], "protocol": protocol} for protocol in protocols]
    server = {
        "name": "server",
        "image": "shop",
        "args": ["--port=8000"],
        "ports": [port | {"containerPort": 8000} for port in ports],
    }
    routes = [port | {"port": 8000, "targetPort": 8000} for port in ports]
    chart = {"apiVersion": "v1", "kind": "List", "items": [workload(server), service(ports=routes)]}
    (shell.folder / "shop.json").write_text(json.dumps(chart))
    shell.run("springtide replicas inject -f shop.json --image IMAGE --proxy > proxied.yaml")

    def apply(arguments):
        """Return the number and the Service's target for each name."""
        shell.run(f"kubectl apply {arguments}")
        declared = pod_spec(shell)["containers"][0]["ports"]
        numbers = {(port.get("name"), port["protocol"]): port["containerPort"] for port in declared}
        routed = json.loads(shell.run("kubectl get service chat -o json"))["spec"]["ports"]
        return {p["name"]: (numbers[p["name"], p["protocol"]], p["targetPort"]) for p in routed}

    before = apply("-f shop.json")
    # A server-side apply must first take the fields over.
    apply(f"{option} -f shop.json")

    for _ in range(2):
        assert apply(f"{option} -f proxied.yaml") == {"http": (9410, "http"), "media": (8000, 8000)}
    assert apply(f"{option} -f shop.json") == before


def test_rendered_file_applies_and_outlasts_a_failed_run(shell):
    script = "\n".join(commands(RELEASES, "If Argo CD reads a repository"))

    shell.run(script)
    shell.run(f"rm chart/Chart.yaml\n{script} || true")

    shell.run("kubectl apply --server-side -f rendered")
    assert len(pod_spec(shell)["containers"]) == 2


def test_sidecar_meets_the_restricted_standard(shell):
    shell.run("""
        kubectl create namespace strict
        kubectl label namespace strict pod-security.kubernetes.io/warn=restricted
    """)
    (apply,) = commands(LIGHT_MODE, "1. Add the sidecar")

    warnings = shell.run(f"{apply} -n strict 2>&1 >/dev/null")

    assert '"vllm"' in warnings
    assert "springtide" not in warnings


def test_service_selects_a_pod_after_every_command_of_the_full_mode(plane, shell):
    shell.run("""
        kubectl create namespace inference
        kubectl create serviceaccount default -n inference
        helm template chat ./chart | kubectl apply -n inference -f -
        kubectl run chat-a -n inference --image=vllm --labels=app=chat
    """)
    adoption = commands(FULL_MODE, "2. Add the sidecar")
    adoption += commands(FULL_MODE, "3. Let the Service select the labels")
    sizes = []

    for command in (*adoption, adoption[0], *commands(FULL_MODE, "Remove the sidecar")):
        if re.search("rollout status|kubectl exec", command):
            continue
        if awaited := re.search(r"labels\.(\w+)", command):
            shell.run(f"kubectl label pod chat-a -n inference {awaited[1]}=1")
        shell.run(command)
        service = plane.request("GET", "/api/v1/namespaces/inference/services/chat")
        pod = plane.request("GET", "/api/v1/namespaces/inference/pods/chat-a")
        assert service["spec"]["selector"].items() <= pod["metadata"]["labels"].items(), command
        sizes.append(len(service["spec"]["selector"]))

    # The next release keeps the two labels.
    assert sizes == [1, 1, 1, 3, 3, 1, 1]


def test_target_load_applies_and_its_printed_command_changes_the_service(shell):
    shell.run(
        "helm template chat ./chart --set autoscaling.enabled=false | springtide replicas inject "
        "-f - --image springtide:1 --server vllm --target-load 24 --max 8 2>steps | kubectl apply -f -"
    )
    steps = (shell.folder / "steps").read_text()

    shell.run(steps.splitlines()[-1])

    assert "Warning" not in steps
    assert "hpa_scaling_target" in shell.run(
        "kubectl get service chat -o jsonpath={.spec.selector}"
    )
    may_scale = (
        "kubectl auth can-i --as system:serviceaccount:default:chat --subresource scale patch"
    )
    assert shell.run(f"{may_scale} deployment/chat").strip() == "yes"
    assert shell.run(f"{may_scale} deployment/web || true").strip() == "no"
