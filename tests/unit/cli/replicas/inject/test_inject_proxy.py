"""`replicas inject --proxy`: the container, and the ports that old and new pods must share."""

import pytest
import yaml

from springtide.replicas.apps.inject.proxy import PORTS, SOCKET
from tests.support.builders.charts import CONFIG, LABELS, mounting, obj, server, service, workload

HTTP = [{"name": "http", "containerPort": 8000}]
BY_NAME = service(ports=[{"port": 80, "targetPort": "http"}])
BY_NUMBER = service(ports=[{"port": 8000}])
UDP = {"name": "media", "containerPort": 8000, "protocol": "UDP"}
TGI, LLAMA = "huggingface/text-generation-inference:3.3", "ggml-org/llama.cpp:server"


def app(**fields):
    return {"name": "server", "image": "shop", "ports": HTTP, **fields}


def env(**values):
    return [{"name": name, "value": value} for name, value in values.items()]


def canary(**fields):
    """Another workload behind the same Service."""
    return workload(app(**fields)) | {"metadata": {"name": "canary"}}


def ports_of(output):
    mark = output.only("Deployment")["spec"]["template"]["metadata"]["annotations"][PORTS]
    return mark.removeprefix("v1/")


def test_proxy_is_off_by_default(inject):
    assert "proxy" not in inject([workload()]).text


@pytest.mark.parametrize("config", [None, CONFIG], ids=["light", "full"])
def test_proxy_is_the_last_native_sidecar_and_only_the_sidecar_shares_its_socket(inject, config):
    chart = [workload(app(), initContainers=[{"name": "download"}]), BY_NAME]

    output = inject(chart, "--proxy", config)

    download, proxy = output.pod["initContainers"]
    assert (download["name"], proxy["restartPolicy"]) == ("download", "Always")
    assert proxy["securityContext"] == output.sidecar["securityContext"] | {"runAsUser": 99}
    assert "lifecycle" not in proxy
    assert proxy["volumeMounts"][0] in output.sidecar["volumeMounts"]
    assert "volumeMounts" not in output.pod["containers"][0]
    assert output.sidecar["args"][-1] == f"--proxy-socket={SOCKET}"
    assert inject(output.text, "--proxy", config).text == output.text


@pytest.mark.parametrize(
    ("container", "port", "moved"),
    [
        (app(args=["--port", "8000", "--upstream-port=8000"]), 8000, {"args": ["--port", "9410", "--upstream-port=8000"]}),
        (app(command=["sh", "-c", "exec web --bind 0.0.0.0:8000"]), 8000, {"command": ["sh", "-c", "exec web --bind 0.0.0.0:9410"]}),
        (app(args=["-b", ":8000", "-b", "8000"], env=env(PORT="8000")), 8000, {"args": ["-b", ":9410", "-b", "8000"]}),
        (app(command=["bash", "-c", "cd /opt/tritonserver && exec bin/tritonserver"]), 8000, {"command": ["bash", "-c", "cd /opt/tritonserver && exec bin/tritonserver --http-port=9410"]}),
        (app(args=["--port=$(P)"], env=env(P="8000")), 8000, {"args": ["--port=9410"], "env": env(P="8000")}),
        (app(env=env(PORT="8000", OTHER="9410")), 8000, {"env": env(PORT="9411", OTHER="9410")}),
        (server(args=["--max-model-len=8000"]), 8000, {"args": ["--max-model-len=8000", "--port=9410"]}),
        (server(command=["sh", "-c", "vllm serve m"]), 8000, {"command": ["sh", "-c", "exec vllm serve m --port=9410"]}),
        (server(image=LLAMA), 8080, {"env": env(LLAMA_ARG_PORT="9410")}),
        (server(image=TGI), 80, {"env": env(PORT="9410")}),
        (server(image="huggingface-text-generation-inference-cu124.2-4"), 8080, {"env": env(AIP_HTTP_PORT="9410", PORT="9410")}),
        (server(image="ollama/ollama"), 11434, {"env": env(OLLAMA_HOST="0.0.0.0:9410")}),
        (server(image="ollama/ollama", env=env(OLLAMA_HOST="[::]:7000")), 7000, {"env": env(OLLAMA_HOST="[::]:9410")}),
    ],
)  # fmt: skip
def test_proxy_takes_the_number_of_a_server_that_can_move(inject, container, port, moved):
    numbered = service(ports=[{"port": port}])

    output = inject([workload(container), numbered], "--proxy")

    assert output.pod["containers"][0].items() >= (container | moved).items()
    assert ports_of(output).startswith(f"server:{port}:{port}:941")
    assert (output.only("Service"), output.warnings) == (numbered, "")
    assert ("ip_unprivileged_port_start" in output.text) == (port == 80)
    assert inject(output.text, "--proxy").text == output.text


def test_triton_gets_the_proxy_for_http_and_grpc_but_not_for_metrics(inject):
    triton = server(image="nvidia/tritonserver:25.01", args=["tritonserver", "--model-store=/m"])
    names = {8000: "http-inference", 8001: "grpc-inference", 8002: "http-metrics"}
    ports = [{"port": port, "name": name} for port, name in names.items()]

    output = inject([workload(triton), service(ports=ports)], "--proxy")

    assert output.pod["containers"][0]["args"][2:] == ["--http-port=9410", "--grpc-port=9411"]
    assert (ports_of(output), output.warnings) == (
        "server:8000:8000:9410,server:8001:8001:9411",
        "",
    )
    assert inject(output.text, "--proxy").text == output.text


def test_port_of_an_unknown_protocol_is_left_alone_with_a_warning(inject):
    ports = [{"port": 80, "targetPort": 8000}, {"name": "zmq", "port": 55555}]

    output = inject([workload(), service(ports=ports)], "--proxy")

    assert ports_of(output) == "server:8000:8000:9410"
    assert "the port 55555 gets no proxy" in output.warnings


@pytest.mark.parametrize(
    ("args", "probed", "declared"), [(["--port=8000"], 9410, 8000), ([], 8000, 9410)]
)
def test_probes_call_the_server_and_the_ports_name_leads_to_the_proxy(
    inject, args, probed, declared
):
    container = app(
        args=args,
        readinessProbe={"tcpSocket": {"port": "http"}},
        livenessProbe={"grpc": {"port": 8000}},
        startupProbe={"exec": {"command": ["nc", "-z", "localhost", "8000"]}},
    )

    result = inject([workload(container), BY_NAME], "--proxy").pod["containers"][0]

    assert result["ports"] == [{"name": "http", "containerPort": declared}]
    assert (
        result["readinessProbe"]["tcpSocket"] == result["livenessProbe"]["grpc"] == {"port": probed}
    )
    assert result["startupProbe"]["exec"]["command"][-1] == str(probed)


@pytest.mark.parametrize(
    ("args", "action", "readiness", "liveness"),
    [
        (["--port=8000"], {"port": 8000}, 8000, 9410),
        (["--port=8000"], {"port": "http", "path": "/up"}, "http", 9410),
        (["--port=8000"], {"port": 9000}, 9000, 9000),
        (["--port=8000"], {"port": "http", "httpHeaders": env(**{"User-Agent": "a"})}, 9410, 9410),
        ([], {"port": 8000, "httpHeaders": env(Host="shop")}, 9410, 8000),
        ([], {"port": "http"}, "http", 8000),
    ],
)
def test_http_readiness_probe_stays_on_the_services_port_unless_it_would_count(
    inject, args, action, readiness, liveness
):
    probe = {"httpGet": action}
    container = app(args=args, readinessProbe=probe, livenessProbe=probe)
    # Both probes are one YAML anchor, as in many charts.
    chart = yaml.safe_dump_all([workload(container), BY_NAME])

    output = inject(chart, "--proxy")

    result = output.pod["containers"][0]
    assert result["readinessProbe"]["httpGet"] == action | {"port": readiness}
    assert result["livenessProbe"]["httpGet"] == action | {"port": liveness}
    assert inject(output.text, "--proxy").text == output.text


def test_earlier_output_gets_the_full_image_name_and_its_readiness_probe_back(inject):
    output = inject([workload(server(readinessProbe={"httpGet": {"port": 8000}}))], "--proxy")
    earlier = output.documents
    pod = earlier[-1]["spec"]["template"]["spec"]
    pod["containers"][0]["readinessProbe"]["httpGet"]["port"] = 9410
    pod["initContainers"][0]["image"] = "haproxy:3.0"

    assert output.pod["initContainers"][0]["image"] == "docker.io/library/haproxy:3.0"
    assert inject(earlier, "--proxy").text == output.text


@pytest.mark.parametrize("port", [{"port": 8000}, {"port": 80, "targetPort": 8000}])
@pytest.mark.parametrize("others", [[], [canary()], [workload(app(ports=[]), name="other")]])
def test_service_gets_the_name_of_a_port_that_cannot_move(inject, port, others):
    metrics = {"name": "metrics", "port": 9090}

    output = inject([workload(app()), service(ports=[metrics, port]), *others], "chat --proxy")

    assert output.only("Service") == service(ports=[metrics, port | {"targetPort": "http"}])
    assert ("now targets the name http" in output.errors, output.warnings) == (True, "")
    assert inject(output.text, "chat --proxy").text == output.text


def test_headless_service_beside_one_that_gets_the_name_is_kept_with_a_warning(inject):
    peers = service(clusterIP="None", ports=[{"port": 8000}]) | {"metadata": {"name": "peers"}}

    output = inject([workload(app()), BY_NUMBER, peers], "--proxy")

    assert (output.documents[-1], "clusterIP" in output.warnings) == (peers, True)


@pytest.mark.parametrize(
    "containers",
    [
        [app(ports=[{"containerPort": 8000}])],
        [app(ports=[{"containerPort": 8000}, UDP])],
        [app(name="first", ports=[{"name": "http", "containerPort": 9000}]), app()],
    ],
)
def test_service_is_refused_if_no_name_leads_to_its_port(inject, containers):
    output = inject([workload(*containers), BY_NUMBER], "--proxy")

    assert (output.code, "name the port" in output.errors) == (2, True)


@pytest.mark.parametrize(
    ("declared", "routed"),
    [([UDP], []), ([], [{"port": 8000, "protocol": "UDP"}])],
    ids=["in-container", "in-service"],
)
def test_server_that_also_serves_udp_keeps_its_number(inject, declared, routed):
    container = app(env=env(PORT="8000"), ports=[*HTTP, *declared])
    rule = {"ports": [{"port": 8000, "protocol": "UDP"}, {"port": "http"}]}
    policy = obj("NetworkPolicy", spec={"ingress": [rule]})
    chart = [workload(container), service(ports=[{"port": 8000}, *routed]), policy]

    output = inject(chart, "--proxy")

    result = output.pod["containers"][0]
    assert result["env"] == env(PORT="8000")
    kept = [{"containerPort": 8000, "protocol": "TCP"}, UDP] if declared else []
    assert "(proxy)" not in output.warnings
    assert result["ports"] == [*kept, {"name": "http", "containerPort": 9410}]
    assert output.only("Service") == service(ports=[{"port": 8000, "targetPort": "http"}, *routed])
    assert inject(output.text, "--proxy").text == output.text


@pytest.mark.parametrize(
    "containers",
    [
        [app(env=env(PORT="8000")), app(name="relay", ports=[UDP])],
        [app(env=env(PORT="8000"), ports=[*HTTP, UDP | {"containerPort": 8001}])],
    ],
)
def test_udp_of_another_container_or_number_keeps_no_server_from_moving(inject, containers):
    output = inject([workload(*containers)], "--proxy")

    assert (ports_of(output), output.warnings) == ("server:8000:8000:9410", "")


@pytest.mark.parametrize(
    "chart",
    [
        [workload(app(ports=[UDP, *HTTP])), BY_NAME],
        [workload(app()), service(ports=[{"port": 8000, "protocol": "UDP"}, {"port": 8000}])],
    ],
)
def test_udp_before_tcp_needs_a_server_side_apply(inject, chart):
    output = inject(chart, "--proxy")

    assert "--server-side" in output.warnings
    assert inject(output.text, "--proxy").text == output.text


@pytest.mark.parametrize(("own_setting", "code"), [({}, 2), ({"MEDIA_PORT": "8000"}, 0)])
def test_server_without_a_name_moves_only_if_udp_may_have_its_own_setting(
    inject, own_setting, code
):
    container = app(env=env(PORT="8000", **own_setting), ports=[{"containerPort": 8000}, UDP])

    output = inject([workload(container), BY_NUMBER], "--proxy")

    assert (output.code, "give UDP a setting of its own" in output.errors) == (code, True)


def test_only_port_of_an_unknown_protocol_gets_the_proxy_with_a_warning(inject):
    output = inject([workload(app(ports=[], args=["--port=8000"])), BY_NUMBER], "--proxy")

    assert "the proxy would break any other protocol" in output.warnings


@pytest.mark.parametrize(
    "script",
    [
        "exec web --socket :8000",
        "OLLAMA_HOST=0.0.0.0:8000 exec ollama serve",
        "exec mpirun -n 1 tritonserver : -n 1 tritonserver",
    ],
)
def test_server_that_would_not_follow_its_setting_is_not_moved(inject, script):
    container = app(command=["sh", "-c", script], env=env(PORT="8000", OLLAMA_HOST=":8000"))

    assert ports_of(inject([workload(container), BY_NAME], "--proxy")) == "server:8000:9410:8000"


def test_server_whose_script_is_in_a_config_map_is_not_moved(inject):
    container = server(command=["sh", "/app/run.sh"], ports=HTTP)
    chart = [*mounting(container, "/app/run.sh", "exec vllm serve m --port 8000"), BY_NAME]

    assert ports_of(inject(chart, "--proxy")) == "server:8000:9410:8000"


@pytest.mark.parametrize(
    "others",
    [
        [],
        [BY_NUMBER, canary(ports=[])],
        [BY_NUMBER, canary(ports=[{"name": "http", "containerPort": 8080}])],
        [service(clusterIP="None", ports=[{"port": 80, "targetPort": "http"}])],
        [BY_NAME, obj("InferencePool", spec={"selector": {"matchLabels": LABELS}, "targetPorts": [{"number": 8000}]})],
        [BY_NAME, obj("InferencePool", spec={"selector": LABELS, "targetPortNumber": 8000})],
        [BY_NAME, obj("NetworkPolicy", spec={"ingress": [{"ports": [{"port": 8000}]}]})],
        [BY_NAME, workload(app(args=["--k8s-port", "8000"]), name="router")],
    ],
)  # fmt: skip
def test_use_of_the_number_is_refused_unless_the_server_can_move(inject, others):
    refused = inject([workload(app()), *others], "chat --proxy")

    assert (refused.code, refused.text) == (2, "")
    assert "if server reads --port or PORT" in refused.errors
    assert not inject([workload(app(env=env(PORT="8000"))), *others], "chat --proxy").warnings


@pytest.mark.parametrize(
    "chart",
    [
        [workload(server(args=["--ssl-keyfile=/tls/key"]))],
        [workload(server(readinessProbe={"httpGet": {"port": 8000, "scheme": "HTTPS"}}))],
        [workload(server(ports=[{"name": "https", "containerPort": 8000}]))],
        [workload(), service(ports=[{"port": 8000, "appProtocol": "https"}])],
    ],
)
@pytest.mark.parametrize("config", [None, CONFIG], ids=["light", "full"])
def test_server_that_ends_tls_is_refused(inject, chart, config):
    output = inject(chart, "--proxy --server=vllm", config)

    assert (output.code, output.text) == (2, "")
    assert "end TLS in your gateway or mesh" in output.errors


def test_tls_that_a_load_balancer_ends_and_a_ca_file_are_accepted(inject):
    balancer = service(ports=[{"name": "https", "port": 443, "targetPort": 8000}])

    assert not inject(
        [workload(server(env=env(SSL_CERT_FILE="/ca"))), balancer], "--proxy"
    ).warnings


@pytest.mark.parametrize(
    ("chart", "options", "remedy"),
    [
        ([workload(hostNetwork=True)], "", "hostNetwork: the proxy would need"),
        ([workload(app(ports=[]))], "", "declare the server's"),
        (
            [workload(app(ports=[]), app(name="b", ports=[])), BY_NUMBER],
            "",
            "declare the port in it",
        ),
        (
            [
                workload(app(ports=[]), initContainers=[app(name="r", restartPolicy="Always")]),
                BY_NAME,
            ],
            "",
            "leads to the sidecar r",
        ),
        ([workload()], "--gauge=busy", "omit --metrics-url and --gauge"),
    ],
)
def test_input_that_cannot_have_the_proxy_is_refused_with_the_remedy(
    inject, chart, options, remedy
):
    output = inject(chart, f"--proxy {options}")

    assert (output.code, output.text) == (2, "")
    assert remedy in output.errors


def test_output_with_the_proxy_needs_the_option_again_and_a_known_mark(inject):
    text = inject([workload()], "--proxy").text

    assert "pass --proxy" in inject(text).errors
    assert "pass the original" in inject(text.replace("v1/server:", "v2/server:"), "--proxy").errors


def test_hook_waits_for_the_work_of_a_vllm_that_could_drain_itself(inject):
    earlier = inject([workload(server(args=["--shutdown-timeout=1200"]))]).text
    assert "until=proxies" in earlier

    output = inject(earlier, "--proxy")

    hook = output.pod["containers"][0]["lifecycle"]["preStop"]
    assert hook["httpGet"]["path"] == "/hpa/prestop?timeout=1200"
    assert "--gauge" not in output.text


def test_configuration_that_old_pods_share_is_the_same_with_the_proxy(inject):
    before, after = (
        inject([workload()], f"--server=vllm {flag}", CONFIG) for flag in ("", "--proxy")
    )

    assert after.only("ConfigMap") == before.only("ConfigMap")
    assert inject(after.text, "--server=vllm --proxy", CONFIG).text == after.text


def test_guaranteed_pod_keeps_its_class(inject):
    container = server(resources={"limits": {"cpu": "4", "memory": "8Gi"}})

    resources = inject([workload(container)], "--proxy").pod["initContainers"][0]["resources"]

    assert resources["requests"] == resources["limits"] == {"cpu": "500m", "memory": "256Mi"}


def test_patch_sets_the_proxys_image_and_user_and_a_second_run_keeps_them(inject):
    fields = {"name": "springtide-proxy", "image": "own", "securityContext": {"runAsUser": None}}
    patch = {"spec": {"template": {"spec": {"initContainers": [fields]}}}}

    output = inject([workload()], "--proxy", patch=patch)

    (proxy,) = output.pod["initContainers"]
    assert (proxy["image"], "runAsUser" in proxy["securityContext"]) == ("own", False)
    assert inject(output.text, "--proxy").text == output.text
