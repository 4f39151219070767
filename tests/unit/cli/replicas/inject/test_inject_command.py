"""`springtide replicas inject`: what it adds, keeps, derives, names and refuses."""

import json
import re
from pathlib import Path

import pytest

from springtide.cli.replicas import inject_command
from springtide.replicas.apps.inject.servers import SERVERS
from springtide.replicas.member.configuration import read_configuration
from springtide.wire.k8s.controllers.fields import merge, nest
from tests.support.builders.charts import (
    CONFIG,
    LABELS,
    PERMISSIONS,
    autoscaler,
    changed_values,
    obj,
    server,
    service,
    workload,
)

REFERENCE = Path(__file__).parents[5] / "docs/reference/replicas-servers.md"
VLLM = "--server vllm"
WORKER = "--metrics-url http://127.0.0.1:9000/metrics --gauge tasks"
PROBE = {"httpGet": {"path": "/health", "port": 8000}}
both_modes = pytest.mark.parametrize("config", [None, CONFIG], ids=["light", "full"])


def configuration_of(output):
    (text,) = output.only("ConfigMap")["data"].values()
    return json.loads(text)


def test_light_mode_adds_only_permissions_and_keeps_the_autoscaler(inject):
    before = [service(), workload(), autoscaler("ScaledObject", triggers=[{"type": "kafka"}])]

    output = inject(before)

    assert output.kinds == ["Service", *PERMISSIONS, "Deployment", "ScaledObject"]
    assert output.documents[::6] == before[::2]
    assert output.only("Role")["rules"] == [
        {"apiGroups": [""], "resources": ["pods"], "verbs": ["get", "patch"]},
        {
            "apiGroups": [""],
            "resources": ["pods"],
            "resourceNames": ["limited-by:springtide-replicas-chat"],
            "verbs": ["update"],
        },
    ]
    assert output.only("RoleBinding")["subjects"] == [{"kind": "ServiceAccount", "name": "models"}]
    assert not [field for field in output.sidecar if field.endswith("Probe")]
    assert output.errors.splitlines()[:2] == [
        "Added the sidecar to deployment/chat, in the light mode.",
        "It reads the load from http://127.0.0.1:8000/metrics.",
    ]


@both_modes
@pytest.mark.parametrize("account", ["models", None])
def test_workload_only_gains_fields_and_a_second_run_changes_nothing(inject, config, account):
    repeated = [{"name": "A", "value": "1"}, {"name": "A", "value": "2"}]
    before = workload(
        server(env=repeated, livenessProbe=PROBE, lifecycle={"postStart": PROBE}),
        {"name": "proxy", "lifecycle": None},
        volumes=[{"name": "cache", "emptyDir": None}],
        serviceAccountName=account,
        automountServiceAccountToken=False,
    )

    first = inject([before, service()], config=config)

    assert changed_values(before, first.only("Deployment")) == []
    assert inject(first.text, config=config).text == first.text


@pytest.mark.parametrize(
    "last", ["a\n", "a\n\n", "\n", " a\nb", "a \nb", "a\x1b[1m\r\n", "a\nb\u2028", "a\n "]
)
def test_text_stays_the_same_text(inject, last):
    words = [
        "y",
        "N",
        "1e3",
        "089",
        "0o7",
        "1_0",
        "2026-01-01",
        "~",
        "",
        "é",
        "Warning: a\n---\nb",
        last,
    ]
    config_map = obj("ConfigMap", data={word: word for word in words})

    assert inject([workload(), config_map]).only("ConfigMap") == config_map


def test_later_run_updates_the_additions_and_keeps_edits(inject):
    documents = inject([workload()]).documents
    documents[-1]["spec"]["template"]["spec"]["containers"][-1]["resources"] = {}

    output = inject(documents, f"{VLLM} --image springtide:2 --drain-timeout 1m")

    assert (output.sidecar["image"], output.sidecar["resources"]) == ("springtide:2", {})
    assert output.pod["terminationGracePeriodSeconds"] == 90
    assert re.findall(r"timeout=(\d+)", output.text) == ["60", "60"]


def test_light_mode_can_become_the_full_one_but_not_the_reverse(inject):
    full = inject(inject([workload()]).text, config=CONFIG)

    assert full.kinds == inject([workload()], config=CONFIG).kinds
    assert full.sidecar["args"][2].startswith("--config=")
    assert "pass its --config" in inject(full.text).errors


@both_modes
def test_application_keeps_its_time_to_exit_and_to_restart(inject, config):
    own = PROBE | {"terminationGracePeriodSeconds": 5}
    before = workload(
        server(livenessProbe=PROBE, startupProbe=own), terminationGracePeriodSeconds=3600
    )

    pod = inject([before], config=config).pod

    application = pod["containers"][0]
    assert pod["terminationGracePeriodSeconds"] == 4500
    assert "timeout=900" in application["lifecycle"]["preStop"]["httpGet"]["path"]
    assert application["livenessProbe"]["terminationGracePeriodSeconds"] == 3600
    assert application["startupProbe"] == own


def test_only_the_sidecar_gets_a_token(inject):
    pod = inject([workload(automountServiceAccountToken=False)]).pod

    assert pod["automountServiceAccountToken"] is False
    assert ["volumeMounts" in container for container in pod["containers"]] == [False, True]


@pytest.mark.parametrize(
    ("resources", "cpu"),
    [
        ({"requests": {"cpu": 1}}, ("10m", None)),
        ({"requests": {"cpu": 1}, "limits": {"cpu": 2, "memory": "1Gi"}}, ("10m", "250m")),
        ({"requests": {"cpu": "2000m"}, "limits": {"cpu": 2, "memory": "1Gi"}}, ("250m", "250m")),
    ],
)
def test_sidecar_has_requests_and_limits_like_the_application(inject, resources, cpu):
    added = inject([workload(server(resources=resources))]).sidecar["resources"]

    assert (added["requests"]["cpu"], added["limits"].get("cpu")) == cpu


@pytest.mark.parametrize(("user", "expected"), [(0, 65532), (1000, None)])
def test_sidecar_names_its_user_only_in_a_pod_of_root(inject, user, expected):
    sidecar = inject([workload(securityContext={"runAsUser": user})]).sidecar

    assert sidecar["securityContext"].get("runAsUser") == expected


@both_modes
def test_taken_name_and_port_are_avoided(inject, config):
    taken = server(
        name="springtide", args=["--port=80"], ports=[{"name": "metrics", "containerPort": 9399}]
    )

    output = inject([workload(taken)], config=config)

    assert output.sidecar["name"] == "springtide1"
    assert output.pod["containers"][0]["lifecycle"]["preStop"]["httpGet"]["port"] == 9400
    assert ":9400" in output.text


@pytest.mark.parametrize(
    ("name", "fields", "port"),
    [
        ("vllm", {}, 8000),
        ("vllm", {"command": ["sh", "-c", "vllm serve m --kv-port 1 --port 81; # --port 1"]}, 81),
        (
            "vllm",
            {
                "args": ["--port", "$(P)"],
                "startupProbe": {"tcpSocket": {"port": "web"}},
                "ports": [{"containerPort": 8000}, {"name": "web", "containerPort": 82}],
            },
            82,
        ),
        ("vllm", {"args": ["--port=$(P)"], "env": [{"name": "P", "value": "83"}]}, 83),
        ("sglang", {"image": "lmsysorg/sglang"}, 30000),
        (
            "tgi",
            {"image": "text-generation-inference", "env": [{"name": "PORT", "value": "84"}]},
            84,
        ),
        ("nim", {"image": "nim/meta/llama3-8b-instruct:1.0.0"}, 8000),
        ("llama.cpp", {"command": ["/app/llama-server"]}, 8080),
    ],
)
def test_page_and_gauges_are_derived_as_the_reference_says(inject, name, fields, port):
    _, _, url, *gauges = inject([workload(server(**fields))], f"--server {name}").sidecar["args"]

    (row,) = re.findall(rf"(?m)^\| `{name}` \|.*\| (.*) \|$", REFERENCE.read_text("utf-8"))
    assert url == f"--metrics-url=http://127.0.0.1:{port}/metrics"
    assert gauges == [f"--gauge={gauge}" for gauge in re.findall("`(.*?)`", row)]


def test_option_offers_every_known_server():
    assert tuple(SERVERS) == inject_command.SERVERS


def test_kubelet_expands_nothing_in_a_url(inject):
    sidecar = inject([workload()], f"{WORKER} --drain-url http://127.0.0.1/$(POD_NAME)").sidecar

    assert sidecar["args"][-1] == "--drain-url=http://127.0.0.1/$$(POD_NAME)"


@pytest.mark.parametrize(
    ("options", "name"),
    [
        (VLLM, "chat"),
        (WORKER, "chat"),
        (f"{WORKER} cache", "cache"),
        (f"{WORKER} deploy/cache", "cache"),
    ],
)
def test_workload_is_chosen_by_name_server_or_autoscaler(inject, options, name):
    cache = workload(server(command=["lmcache_server"]), name="cache")

    assert (
        f"sidecar to deployment/{name},"
        in inject([cache, workload(), autoscaler()], options).errors
    )


def test_two_runs_inject_two_workloads(inject):
    first = inject([workload(), workload(name="code")], f"{VLLM} chat")

    assert inject(first.text, f"{VLLM} code").kinds == [*PERMISSIONS, "Deployment"] * 2


def test_full_mode_completes_a_configuration_that_the_sidecar_reads(inject, tmp_path):
    config = CONFIG | {"application": {"tokenFile": "/keys/api", "requests": {"quietTime": "35s"}}}
    mounts = [{"name": "keys", "mountPath": "/keys"}, {"name": "model", "mountPath": "/key"}]
    options = f"{VLLM} --drain-url http://127.0.0.1/drain"

    output = inject([workload(server(volumeMounts=mounts))], options, config)

    (tmp_path / "read.json").write_text(json.dumps(configuration_of(output)))
    read = read_configuration(str(tmp_path / "read.json"))
    store, application = read.document.store.kubernetes, read.document.application
    assert (read.settings.is_enabled, read.settings.is_coordinated) == (True, True)
    assert (store.selector, store.container) == ("app=chat", output.sidecar["name"])
    assert (application.requests.quiet_time, application.drain) == ("35s", "http://127.0.0.1/drain")
    assert [mount["name"] for mount in output.sidecar["volumeMounts"]] == [
        "springtide-config",
        "keys",
        "springtide-token",
        "springtide-admin",
    ]
    assert "PodDisruptionBudget" not in output.kinds


@pytest.mark.parametrize(
    ("api", "kind"), [("external", "HorizontalPodAutoscaler"), ("keda", "ScaledObject")]
)
def test_full_mode_says_that_it_replaces_the_autoscaler(inject, api, kind):
    output = inject([autoscaler(maxReplicas=8), workload()], f"{VLLM} --metrics-api {api}", CONFIG)

    assert (
        output.only("HorizontalPodAutoscaler", "ScaledObject")["kind"] == output.kinds[-1] == kind
    )
    assert "HorizontalPodAutoscaler chat is replaced" in output.errors
    assert inject(output.text, f"{VLLM} --metrics-api {api}", CONFIG).text == output.text


def test_scaled_object_keeps_its_name_so_that_keda_sees_only_one(inject):
    theirs = autoscaler("ScaledObject", "theirs", maxReplicaCount=8, triggers=[{"type": "kafka"}])
    owner = nest("metadata.ownerReferences", [{"kind": "ScaledObject", "name": "theirs"}])
    hpa = merge(autoscaler(name="keda-hpa-theirs"), owner)

    ours = inject([workload(), theirs, hpa], f"{VLLM} --metrics-api keda", CONFIG).only(
        "ScaledObject"
    )

    assert ours["metadata"]["name"] == "theirs"
    assert [trigger["name"] for trigger in ours["spec"]["triggers"]] == ["count", "floor"]


def test_pods_are_replaced_only_for_settings_that_they_read_at_their_start(inject):
    first, reloaded, restarted = (
        inject([workload()], config=merge(CONFIG, change)).only("Deployment")
        for change in ({}, nest("replicas.max", 9), nest("prometheus.url", "http://other.host"))
    )

    assert first == reloaded != restarted


def test_entering_or_leaving_observe_mode_replaces_the_pods_and_keeps_the_checksum(inject):
    active = inject([workload()], config=CONFIG)
    observing = inject(active.text, config=CONFIG | {"mode": "observe"})

    before, after = (
        output.only("Deployment")["spec"]["template"]["metadata"]["annotations"]
        for output in (active, observing)
    )
    assert list(before) == ["springtide.io/configuration-checksum"]
    assert after == before | {"springtide.io/observing": "v1"}
    assert inject(observing.text, config=CONFIG).text == active.text


def test_option_overrides_the_file_which_overrides_the_server(inject):
    config = (
        CONFIG | nest("controller.stopGrace", "1h") | nest("application.requests.gauges", ["own"])
    )

    written = configuration_of(inject([workload()], f"{VLLM} --drain-timeout 2h", config))

    assert written["controller"]["stopGrace"] == "7200s"
    assert written["application"]["requests"]["gauges"] == ["own"]


def test_added_objects_come_in_the_sync_wave_of_the_workload(inject):
    wave = {"argocd.argoproj.io/sync-wave": "-1"}

    documents = inject([with_field("metadata.annotations", wave)]).documents

    assert [wave.items() <= entry["metadata"]["annotations"].items() for entry in documents] == [
        True
    ] * 5


def with_field(path, value):
    return merge(workload(), nest(path, value))


def policy(**spec):
    return obj("NetworkPolicy", spec={"podSelector": {"matchLabels": LABELS}, **spec})


def cpu_trigger(**metadata):
    return autoscaler("ScaledObject", triggers=[{"type": "cpu", "metadata": metadata}])


def llama(*args):
    return workload(server(command=["llama-server", *args]))


MESH = {"sidecar.istio.io/inject": "true"}
COST = {"controller.kubernetes.io/pod-deletion-cost": "5"}
# The words of a warning, the objects that cause it, and their healthy twins.
WARNINGS = {
    "remove the hook": (
        [workload(server(lifecycle={"preStop": {"exec": {"command": ["deregister"]}}}))],
        [workload()],
    ),
    "native sidecar": (
        [with_field("spec.template.metadata.annotations", MESH)],
        [
            with_field(
                "spec.template.metadata.annotations",
                MESH | {"sidecar.istio.io/nativeSidecar": "true"},
            )
        ],
    ),
    "demo server": (
        [workload(server(command=["python", "-m", "vllm.entrypoints.api_server"]))],
        [workload(server(command=["python", "-m", "vllm.entrypoints.openai.api_server"]))],
    ),
    "leaves this cost alone": (
        [with_field("spec.template.metadata.annotations", COST)],
        [with_field("metadata.annotations", COST)],
    ),
    "neither the image nor": ([workload(server(image="vllm-router"))], [workload()]),
    "--host 0.0.0.0": (
        [workload(server(args=["--host=$(IP)"]))],
        [workload(server(args=["--host=::"]))],
    ),
    "needs the API key": ([llama("--metrics", "--api-key=k")], [llama("--metrics")]),
    "reach the API server": (
        [workload(), policy(policyTypes=["Egress"])],
        [workload(), policy(policyTypes=["Egress"]), policy(egress=[{}])],
    ),
    "ContainerResource": (
        [workload(), autoscaler(metrics=[{"type": "Resource"}])],
        [workload(), autoscaler(metrics=[{"type": "ContainerResource"}])],
    ),
    "containerName": (
        [workload(), cpu_trigger()],
        [workload(), cpu_trigger(containerName="server")],
    ),
    "to a deleted pod": (
        [workload(), service(publishNotReadyAddresses=True)],
        [workload(), service(publishNotReadyAddresses=True, clusterIP="None")],
    ),
}


@pytest.mark.parametrize("words", WARNINGS)
def test_doubtful_setup_is_named_and_its_twin_is_not(inject, words):
    doubtful, healthy = WARNINGS[words]
    options = "--server llama.cpp" if "llama" in str(healthy) else VLLM

    named, silent = (inject([*objects, service()], options) for objects in (doubtful, healthy))

    assert (named.code, named.errors.count("Warning:"), words in named.errors) == (0, 1, True)
    assert (silent.code, silent.errors.count("Warning:")) == (0, 0)


@pytest.mark.parametrize(
    ("routine", "words"),
    [
        (workload(hostNetwork=True), "node's port 9399"),
        (with_field("spec.replicas", 2) | {"kind": "StatefulSet"}, "removes its highest pod"),
        (workload(serviceAccountName=None), "without the pull secrets"),
    ],
)
def test_routine_consequence_is_stated_without_a_warning(inject, routine, words):
    output = inject([routine])

    assert (words in output.errors, output.warnings) == (True, "")


def test_worker_without_a_drain_url_of_its_own_is_named(inject):
    assert "pass the --drain-url" in inject([workload()], WORKER).errors
    assert (
        "may be another pod" in inject([workload()], f"{WORKER} --drain-url http://chat/x").errors
    )
    assert "Warning" not in inject([workload()], f"{WORKER} --drain-url http://[::1]/x").errors


def test_duplicate_key_is_read_as_kubectl_does_and_named(inject):
    text = "apiVersion: v1\nkind: ConfigMap\nmetadata:\n  name: a\n  name: b\n---\n"

    output = inject(text + json.dumps(workload()))

    assert output.only("ConfigMap")["metadata"] == {"name": "b"}
    assert 'duplicate key "name"' in output.errors


REFUSED = {
    "no Deployment or StatefulSet": ([service()], VLLM),
    "  deployment/chat\n  deployment/code": ([workload(), workload(name="code")], VLLM),
    "has no sts/chat": ([workload()], f"{VLLM} sts/chat"),
    "2 times": ([workload(), workload(kind="StatefulSet")], f"{VLLM} chat"),
    "LeaderWorkerSet has several pods": ([obj("LeaderWorkerSet")], VLLM),
    "RayCluster is unknown": ([obj("RayCluster"), workload(server(image="router"))], VLLM),
    "only InferenceService": ([obj("InferenceService")], VLLM),
    "need the Role": ([workload()], f"{VLLM} --no-deletion-cost", CONFIG),
    "pass --server vllm": ([workload()], "--server tgi"),
    "--disable-log-stats": ([workload(server(args=["--disable_log_stats"]))], VLLM),
    "uses HTTPS": ([workload(server(args=["--ssl-certfile=c"]))], VLLM),
    "port of server is unknown": ([workload(server(args=["--port=$(P)"]))], VLLM),
    "for each server": ([workload(server(args=["a --port 1 & b --port 2"]))], VLLM),
    "pass --metrics-url": ([workload(server(ports=[{"containerPort": 5557}]))], VLLM),
    "PORT/metrics": ([workload(server(image="tgi", env=[{"name": "PORT"}]))], "--server tgi"),
    "not clear which": (
        [workload(server(image="router")), autoscaler(), workload(name="engine")],
        WORKER,
    ),
    "on Windows": ([workload(os={"name": "windows"})], VLLM),
    "would be empty": ([workload(), service(selector=LABELS | {"hpa_scaling_target": "1"})], VLLM),
    "has this name too": ([workload(), obj("Role", "chat-replicas")], VLLM),
    "not a unique name": ([workload(server(), server())], VLLM),
    "apiVersion": ([workload(), {"replicaCount": 1}], VLLM),
    "both --metrics-url and --gauge": ([workload()], "--gauge tasks"),
    "--drain-url": ([workload()], f"{VLLM} --drain-url /drain"),
    "--metrics-api needs --config": ([workload()], f"{VLLM} --metrics-api keda"),
    "--image is empty": ([workload()], f"{VLLM} --image="),
    "two HPAs": ([workload(), autoscaler(name="other")], VLLM, CONFIG),
    "as --floor": ([workload(), autoscaler(maxReplicas=20)], VLLM, CONFIG),
    "or pass --server": ([workload()], "", CONFIG),
    "matches no pod": ([workload()], VLLM, CONFIG | nest("store.kubernetes.selector", "app=x")),
    "not the sidecar's container": (
        [workload()],
        VLLM,
        CONFIG | nest("store.kubernetes.container", "server"),
    ),
    "prometheus.url": ([workload()], f"{VLLM} --metrics-api keda", CONFIG | {"prometheus": None}),
}


@pytest.mark.parametrize("words", REFUSED)
def test_bad_input_prints_no_object(inject, words):
    output = inject(*REFUSED[words])

    assert (output.code, output.text) == (2, "")
    assert words in output.errors
