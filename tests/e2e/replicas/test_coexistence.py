"""The adapter in a cluster that has another external metrics server.

A second adapter stands in for KEDA: it also delegates authorization to the API server.
"""

import pytest

from springtide.replicas.apps.manifests.compose import build_api_service
from springtide.replicas.apps.manifests.hpa import build_hpa
from tests.e2e.support.commands import PlaneOptions
from tests.e2e.support.node_fleet import running_fleet
from tests.e2e.support.rbac import grant
from tests.e2e.support.replicas.autoscaling import (
    ACCOUNT,
    APISERVICES,
    DEPLOY,
    FAST_HPA_FLAGS,
    HPAS,
    PLAIN,
    SETS,
    export,
    metric_value,
    register,
    serve,
    stateful_set,
    wait_for_replicas,
)
from tests.support.builders.replica_manifests import resolved_options, settings
from tests.support.fakes.kubernetes.live_fleet import gpu_node
from tests.support.fakes.prometheus_api import prometheus
from tests.support.harness.polling import eventually

pytestmark = pytest.mark.timeout(200)


def test_adapter_coexists_through_upstream_proxying_and_custom_metrics(planes, tmp_path):
    users = {**ACCOUNT, "other": "other-token,other,8,system:masters"}
    plane = planes(PlaneOptions(has_controllers=True, users=users, controller_flags=FAST_HPA_FLAGS))
    grant(plane, DEPLOY / "replicas-adapter" / "rbac.yaml")
    (tmp_path / "token").write_text("adapter-token")
    (tmp_path / "ca.pem").write_bytes(plane.ca_pem)
    with prometheus() as api, running_fleet(plane, [gpu_node("a")]):
        export(api, "chat", 5, [1, 2])
        for sample in api.samples:
            sample.labels["hpa_target_kind"] = "StatefulSet"  # As the PodMonitor does.
        api.put_member(PLAIN, 7, member="queue-0", target="queue", namespace="default", age_s=-3600)
        shared = {"kind": "ReplicasAdapterConfiguration", "prometheus": {"url": api.url}}
        other = serve(
            plane, "other", {**shared, "metrics": [{"name": PLAIN}]}, subcommand="adapter"
        )
        upstream = {
            "url": f"https://127.0.0.1:{other.port}",
            "tokenFile": str(tmp_path / "token"),
            "tls": {"caFile": str(tmp_path / "ca.pem")},
        }
        adapter = serve(
            plane, "adapter", {**shared, "upstream": upstream, "servesCustomMetrics": True}
        )
        register(plane, adapter.port)
        eventually(lambda: metric_value(plane, PLAIN, "queue"), lambda text: text == "7")

        plane.request("DELETE", f"{APISERVICES}/v1beta1.external.metrics.k8s.io")
        custom = build_api_service(plane.ca_pem, is_custom=True)
        custom["spec"]["service"]["port"] = adapter.port
        plane.create(APISERVICES, custom)
        plane.create(SETS, stateful_set("chat", 2))
        plane.create(
            HPAS,
            build_hpa(settings(), resolved_options(namespace="default", uses_custom_metrics=True)),
        )

        wait_for_replicas(plane, "chat", 5)
