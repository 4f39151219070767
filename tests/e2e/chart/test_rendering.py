"""What Helm renders from valid values, and how it rejects invalid ones."""

import re
import shutil

import pytest
import yaml

from springtide import __version__
from springtide.apps.autoscaler.companion.placeholder_config import (
    DEFAULTS_VARIABLE,
    placeholder_config,
)
from springtide.model.gang_config import GangConfig
from springtide.replicas.wire.config.executor import read_executor
from springtide.state.registry import PlacementPolicies, build_families, default_device_config
from springtide.wire.gang_config import parse_config
from springtide.wire.origin import Origin
from tests.e2e.support.helm_cluster import helm
from tools.chart import CHART, generated_files

pytestmark = pytest.mark.e2e
ALL = f"--values={CHART}/ci/all-values.yaml,{CHART}/ci/executor-values.yaml"
IMAGE = "--set=image.repository=springtide"
CERT_MANAGER = "--set=certificates.mode=certManager"
WITHOUT_CERTIFICATE = {
    "gang": "gang.enabled=true",
    "autoscaler": "autoscaler.enabled=true,autoscaler.cloudProvider=placeholder",
    "replicasExecutor": "replicasExecutor.enabled=true,replicasExecutor.workloads.a.namespace=a,"
    "replicasExecutor.workloads.a.bounds.max=2",
}
WITH_CERTIFICATE = ("extender", "simulation", "replicasAdapter", "replicasGuard")


def render(*arguments):
    options = "--namespace=gpu", ALL, CERT_MANAGER
    text = helm("template", "springtide", CHART, *options, *arguments).stdout
    documents = yaml.load_all(text, yaml.CSafeLoader)
    return {(e["kind"], e["metadata"]["name"].removeprefix("springtide-")): e for e in documents}


def pod_spec(objects, name):
    return objects["Deployment", name]["spec"]["template"]["spec"]


def test_generated_files_are_current():
    stale = [path.name for path, text in generated_files() if path.read_text("utf-8") != text]

    assert not stale, "run `make chart`"


DOCS = CHART.parents[2] / "docs"
GUIDE_VALUES = [
    pytest.param(match[1], match[2], id=f"{page.stem}-{index}")
    for page in [*sorted(DOCS.glob("guides/*.md")), DOCS / "reference/replicas-adapter.md"]
    for index, match in enumerate(
        re.finditer(r"```yaml\n((\w+):\n  enabled: true\n[^`]*)", page.read_text("utf-8"))
    )
    if match[2] in yaml.safe_load((CHART / "values.yaml").read_text("utf-8"))
]


@pytest.mark.parametrize(("values", "part"), GUIDE_VALUES)
def test_the_values_of_a_guide_install_only_its_part(values, part, tmp_path):
    (tmp_path / "values.yaml").write_text(values)

    text = helm("template", CHART, f"--values={tmp_path}/values.yaml", IMAGE, CERT_MANAGER).stdout

    objects = list(yaml.load_all(text, yaml.CSafeLoader))
    (name,) = [item["metadata"]["name"] for item in objects if item["kind"] == "Deployment"]
    assert part.lower() in name.replace("-", "")
    assert "MutatingWebhookConfiguration" not in {item["kind"] for item in objects}


def test_without_a_component_the_chart_fails_and_names_them_all():
    result = helm("template", CHART, IMAGE, check=False)

    values = yaml.safe_load((CHART / "values.yaml").read_text("utf-8"))
    components = [key for key, value in values.items() if "resources" in value]
    assert result.returncode
    assert sorted(components) == sorted([*WITH_CERTIFICATE, *WITHOUT_CERTIFICATE])
    assert all(name in result.stderr for name in components)


@pytest.mark.parametrize(
    "values",
    [
        *WITHOUT_CERTIFICATE.values(),
        *(
            f"{name}.enabled=true,common.hostNetwork=true,certificates.mode={mode}"
            for name in WITH_CERTIFICATE
            for mode in ("certManager", "existing,certificates.caBundle=CA")
        ),
    ],
)
def test_two_renderings_are_equal(values):
    first, second = (helm("template", CHART, IMAGE, f"--set={values}").stdout for _ in range(2))

    assert first.count("kind: Deployment\n") == 1
    assert first == second


@pytest.mark.parametrize("name", WITH_CERTIFICATE)
def test_without_a_cluster_the_chart_invents_no_certificate(name):
    result = helm("template", CHART, IMAGE, f"--set={name}.enabled=true", check=False)

    assert result.returncode
    assert "Set certificates.mode=certManager, or certificates.mode=existing" in result.stderr


def test_lint_passes():
    assert "0 chart(s) failed" in helm("lint", "--strict", CHART, ALL).stdout


@pytest.mark.parametrize(
    "setting",
    [
        "image.repository=",
        "image.repository=springtide:1",
        "extender.kubeScheduler.image.repository=localhost:5000/kube-scheduler:v1",
        "extender.port=443",
        "extender.namespaceSelector.team=a",
        "gang.serviceAccount.name=springtide-autoscaler",
        "certificates.mode=existing",
        "extendr=1",
        "extender.replicas=-1",
        "extender.config.preemption.evcit=true",
        "extender.config.gpuSchedulerPolicy=tight",
        "extender.config.bindAddress=:1",
        "simulation.config.limits.sessions=many",
        "autoscaler.cloudProvider=",
        "autoscaler.flags.scan-intervall=1s",
        "gang.schedulerName=A B",
        "replicasAdapter.config.prometheus.uri=x",
        "replicasGuard.failurePolicy=fail",
        "replicasExecutor.replicas=2",
        "replicasExecutor.config.stateDirectory=/x",
        "replicasExecutor.workloads.chat.bounds.min=13",
        "replicasExecutor.workloads.chat.bounds.max=0",
        "replicasExecutor.workloads.chat.namespace=A B",
        "certificates.mode=acme",
        "vendors={voodoo}",
    ],
)
def test_a_wrong_value_fails_with_its_key(setting):
    result = helm("template", CHART, ALL, CERT_MANAGER, f"--set={setting}", check=False)

    assert result.returncode
    assert all(key in result.stderr for key in setting.partition("=")[0].split("."))


@pytest.mark.parametrize("suffix", ["-eks-5d4a308", "-gke.1200", "+k3s1"])
def test_images_follow_the_package_and_the_cluster(suffix):
    objects = render(f"--kube-version=v1.33.4{suffix}")

    images = [container["image"] for container in pod_spec(objects, "extender")["containers"]]

    assert [image.partition(":")[2] for image in images] == [__version__, "v1.33.4"]


@pytest.mark.parametrize("vendors", [["nvidia"], list(default_device_config())])
def test_kube_scheduler_leaves_exactly_the_configured_resources_to_the_extender(vendors):
    files = render(f"--set=vendors={{{','.join(vendors)}}}")["ConfigMap", "extender"]["data"]

    families = build_families(yaml.safe_load(files["device-config.yaml"]), PlacementPolicies())
    managed = yaml.safe_load(files["scheduler.yaml"])["extenders"][0]["managedResources"]

    names = {name for family in families.values() for name in family.resource_names()}
    assert {resource["name"] for resource in managed} == names


def test_cert_manager_issues_every_secret_and_injects_every_ca():
    objects = render()

    assert "caBundle" not in str(objects)
    for kind, name, component in (
        ("MutatingWebhookConfiguration", "extender", "extender"),
        ("ValidatingWebhookConfiguration", "replicas-guard", "replicas-guard"),
        ("APIService", "v1beta1.external.metrics.k8s.io", "replicas-adapter"),
    ):
        source = objects[kind, name]["metadata"]["annotations"]["cert-manager.io/inject-ca-from"]
        certificate = objects["Certificate", source.removeprefix("gpu/springtide-")]["spec"]
        assert certificate["dnsNames"] == [f"springtide-{component}.gpu.svc"]
        assert certificate["secretName"] in str(pod_spec(objects, component)["volumes"])


def test_a_component_overrides_the_common_settings():
    objects = render("--set=common.nodeSelector.a=x,gang.nodeSelector.b=y,gang.replicas=1")

    assert pod_spec(objects, "extender")["nodeSelector"] == {"a": "x", "kubernetes.io/os": "linux"}
    assert pod_spec(objects, "gang")["nodeSelector"] == {"b": "y"}
    assert ("PodDisruptionBudget", "gang") not in objects


def gang_config(objects):
    config, errors, near_misses = parse_config(objects["ConfigMap", "gang"]["data"])
    assert errors == near_misses == []
    return config


def test_the_gang_scheduler_may_create_pods_only_to_pull_images():
    rule = {"apiGroups": [""], "resources": ["pods"], "verbs": ["create"]}
    objects = render("--set=gang.prePullLimit=8")

    assert gang_config(objects) == GangConfig(pre_pulls_max=8)
    assert rule in objects["ClusterRole", "gang"]["rules"]
    assert rule not in render()["ClusterRole", "gang"]["rules"]


def test_the_gang_scheduler_gets_the_rights_for_moves_only_with_the_setting():
    without, objects = render(), render("--set=gang.moveReplicas=true")
    before, after = (item["ClusterRole", "gang"]["rules"] for item in (without, objects))

    assert {rule["resources"][0]: rule["verbs"] for rule in after if rule not in before} == {
        "pods": ["create"],
        "replicasets": ["get"],
        "horizontalpodautoscalers": ["list", "watch"],
    }
    assert (gang_config(without), gang_config(objects)) == (
        GangConfig(),
        GangConfig(moves_replicas=True),
    )


def test_the_gang_scheduler_reads_its_settings_where_the_reports_do(tmp_path):
    file = tmp_path / "settings"
    file.write_text("configurations: [{name: init-params, arguments: {return-hold: 1m}}]")

    objects = render(
        "--set=gang.preempt=false,gang.enqueue=true", f"--set-file=gang.volcanoConfig={file}"
    )

    assert gang_config(objects) == GangConfig(preempts=False, enqueues=True, return_hold_s=60)
    assert "--config=/config" in pod_spec(objects, "gang")["containers"][0]["args"]


def test_a_disabled_component_leaves_no_object_or_alert():
    objects = render("--set=gang.enabled=false,monitoring.dashboard=false", "--no-hooks")

    assert "springtide-gang" not in str(objects)


def test_false_zero_and_large_values_reach_the_components():
    objects = render(
        "--set=extender.config.access.whyEnabled=false,autoscaler.flags.ok-total-unready-count=0"
    )

    assert "whyEnabled: false" in objects["ConfigMap", "extender"]["data"]["extender.yaml"]
    assert set(pod_spec(objects, "autoscaler")["containers"][0]["args"]) >= {
        "--scale-down-enabled=false",
        "--ok-total-unready-count=0",
        "--max-nodes-total=1000000",
        "--startup-taint=a",
        "--startup-taint=b",
    }


def test_a_mirror_replaces_the_registry_of_every_image():
    objects = render("--set=global.imageRegistry=mirror.invalid,image.repository=host:5/ml/app")

    pods = pod_spec(objects, "extender"), objects["Pod", "test"]["spec"]
    images = {item["image"].partition(":")[0] for pod in pods for item in pod["containers"]}

    assert images == {"mirror.invalid/ml/app", "mirror.invalid/kube-scheduler"}


def test_every_pod_gets_the_pull_secrets_labels_and_annotations():
    objects = render(
        "--set=global.imagePullSecrets={a,b},common.imagePullSecrets[0].name=b",
        "--set=common.podLabels.mesh=skip,common.podAnnotations.mesh=skip",
    )

    for pod in objects["Deployment", "gang"]["spec"]["template"], objects["Pod", "test"]:
        assert pod["spec"]["imagePullSecrets"] == [{"name": "b"}, {"name": "a"}]
        assert pod["metadata"]["labels"]["mesh"] == pod["metadata"]["annotations"]["mesh"] == "skip"


def test_a_parent_chart_can_enable_this_one(tmp_path):
    shutil.copytree(CHART, tmp_path / "charts" / "springtide")
    dependency = {"name": "springtide", "version": "*", "condition": "springtide.enabled"}
    parent = {"apiVersion": "v2", "name": "all", "version": "1.0.0", "dependencies": [dependency]}
    (tmp_path / "Chart.yaml").write_text(yaml.dump(parent))

    values = "springtide.enabled=true,springtide.image.repository=x,springtide.gang.enabled=true"
    result = helm("template", tmp_path, f"--set={values}")

    assert "name: springtide-gang" in result.stdout


def test_openshift_assigns_the_user():
    objects = render("--api-versions=security.openshift.io/v1")

    assert "runAsUser" not in str(objects)
    assert pod_spec(render(), "extender")["securityContext"]["runAsUser"] == 65532


def test_an_existing_service_account_gets_the_roles():
    objects = render(
        "--set=autoscaler.serviceAccount.create=false,autoscaler.serviceAccount.name=x"
    )

    assert pod_spec(objects, "autoscaler")["serviceAccountName"] == "x"
    assert not {("ServiceAccount", "autoscaler"), ("ServiceAccount", "x")} & objects.keys()
    for kind in ("ClusterRoleBinding", "RoleBinding"):
        assert objects[kind, "autoscaler"]["subjects"][0]["name"] == "x"


def test_the_webhook_can_be_limited_to_one_namespace():
    objects = render("--set=extender.namespaceSelector.matchLabels.team=ml")

    (hook,) = objects["MutatingWebhookConfiguration", "extender"]["webhooks"]

    assert hook["namespaceSelector"]["matchLabels"] == {"team": "ml"}
    assert hook["namespaceSelector"]["matchExpressions"][0]["key"] == "hami.io/webhook"


def test_cert_manager_gives_kube_scheduler_an_issuer_of_its_own():
    objects = render("--set=extender.hostNetwork=true")

    issuer = objects["Certificate", "extender-client"]["spec"]["issuerRef"]["name"]

    assert objects["Issuer", issuer.removeprefix("springtide-")]["spec"] == {"selfSigned": {}}


def test_each_executor_may_scale_only_its_workload_and_restarts_alone():
    second = '--set-json=replicasExecutor.workloads.b={"namespace": "ml", "name": "%s", "bounds": {"max": 2}}'
    objects = render(second % "llm")

    name = "replicas-executor-b"
    (document,) = yaml.safe_load_all(objects["ConfigMap", name]["data"]["executor.yaml"])
    target = read_executor(document, origin=Origin(source=name)).executor.k8s_scale
    scale, pods = objects["Role", name]["rules"]
    assert (target.namespace, target.name) == ("ml", "llm")
    assert objects["Role", name]["metadata"]["namespace"] == "ml"
    assert (scale["resourceNames"], scale["verbs"]) == (["llm"], ["get", "patch"])
    assert (pods["resources"], pods["verbs"]) == (["pods"], ["list"])
    assert ("ClusterRoleBinding", name) not in objects
    assert objects["Deployment", name]["spec"]["replicas"] == 1
    first = ("Deployment", "replicas-executor-chat")
    assert objects[first] == render()[first]


@pytest.mark.parametrize(
    ("arguments", "message"),
    [
        (
            ['--set-json=replicasExecutor.workloads.b={"namespace": "default", "name": "chat", "bounds": {"max": 2}}'],
            "the same StatefulSet",
        ),
        (["--set=replicasExecutor.workloads=null"], "list the StatefulSets"),
        (
            ["--set=replicasAdapter.config.servesCustomMetrics=true", "--api-versions=custom.metrics.k8s.io/v1beta1"],
            "would take custom.metrics.k8s.io from another server",
        ),
    ],
)  # fmt: skip
def test_a_conflict_fails_with_its_remedy(arguments, message):
    assert message in helm("template", CHART, ALL, CERT_MANAGER, *arguments, check=False).stderr


def placeholder_settings(*arguments):
    objects = render("--set=autoscaler.cloudProvider=placeholder", *arguments)
    variables = pod_spec(objects, "autoscaler")["containers"][0]["env"]
    (text,) = (item["value"] for item in variables if item["name"] == DEFAULTS_VARIABLE)
    return placeholder_config(text, "")


def test_placeholders_take_the_mirror_the_pull_secrets_and_the_labels():
    config = placeholder_settings(
        "--set=global.imageRegistry=mirror.invalid,global.imagePullSecrets={a}",
        "--set=autoscaler.imagePullSecrets[0].name=b,common.podLabels.team=ml",
    )

    assert config.image.startswith("mirror.invalid/pause:")
    assert (config.image_pull_secrets, config.labels) == (("b", "a"), {"team": "ml"})
    assert placeholder_settings().image == placeholder_config("", "").image
    assert placeholder_settings("--api-versions=security.openshift.io/v1").run_as_user is None


def test_the_cleanup_runs_where_its_server_does_and_only_if_there_is_one():
    off = "--set=extender.enabled=false,gang.enabled=false"

    job = render(off, "--set=autoscaler.nodeSelector.pool=ops")["Job", "cleanup"]

    assert job["spec"]["template"]["spec"]["nodeSelector"] == {"pool": "ops"}
    assert ("Job", "cleanup") not in render(off, "--set=autoscaler.enabled=false")
