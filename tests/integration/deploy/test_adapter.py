"""deploy/replicas-adapter is consistent and grants exactly the permissions used."""

import re
from pathlib import Path
from typing import Final

from springtide.edge.kube.transport import ApiRequest
from springtide.replicas.wire.config.adapter import read_adapter
from springtide.wire import yaml
from springtide.wire.origin import Origin
from tests.support.fakes.prometheus_api import FakePrometheus, prometheus
from tests.support.harness.adapter import E, FakeAuthApi, S, running_adapter, value_path
from tests.support.harness.deploy_folder import DeployFolder
from tests.support.harness.extender import run

DEPLOY: Final = DeployFolder("replicas-adapter")
NAME: Final = "springtide-replicas-adapter"
DELEGATED: Final = ("tokenreviews", "subjectaccessreviews", "extension-apiserver-authentication")
"""What the built-in roles allow, to which the service account is bound."""

Permission = tuple[str, str, str]


def granted() -> set[Permission]:
    """Return what the adapter's own role allows."""
    return {
        (group, resource, verb)
        for role in DEPLOY.documents("rbac.yaml")
        if role["kind"] == "ClusterRole" and role["metadata"]["name"] == NAME
        for rule in role["rules"]
        for group in rule["apiGroups"]
        for resource in rule["resources"]
        for verb in rule["verbs"]
    }


def required_permission(request: ApiRequest) -> Permission:
    scale = re.fullmatch(r"/apis/apps/v1/namespaces/[^/]+/(\w+)/[^/]+/scale", request.path)
    if scale is not None:
        return "apps", f"{scale[1]}/scale", "get"
    assert re.fullmatch(r"/api/v1/namespaces/[^/]+/pods", request.path), request.path
    return "", "pods", "list"


def test_role_grants_exactly_the_permissions_used(tmp_path: Path) -> None:
    auth_api = FakeAuthApi()
    auth_api.scale("chat", replicas=2, running=2)
    auth_api.tokens["good"] = "somebody"

    async def work(api: FakePrometheus) -> None:
        api.put_member(E, 2, member="chat-0")
        api.put_member(S, 1, member="chat-0")
        async with running_adapter(tmp_path, auth_api, api) as adapter:
            await adapter.value(E)
            await adapter.value(S)
            token = "Authorization: Bearer good\r\n"
            await adapter.get(value_path(E), headers=token, tls=adapter.pki.anonymous())

    with prometheus() as api:
        run(work(api))
    own = [request for request in auth_api.requests if not request.path.endswith(DELEGATED)]
    used = {required_permission(request) for request in own}

    others = {("apps", "deployments/scale", "get"), ("apps", "replicasets/scale", "get")}
    assert len(own) < len(auth_api.requests)
    assert used == granted() - others


def test_the_account_is_bound_to_what_delegation_needs() -> None:
    bound = {
        binding["roleRef"]["name"]
        for binding in DEPLOY.documents("rbac.yaml")
        if "roleRef" in binding and binding["subjects"][0]["name"] == NAME
    }

    assert {"system:auth-delegator", "extension-apiserver-authentication-reader"} <= bound


def test_configuration_is_valid() -> None:
    (config_map,) = DEPLOY.documents("configuration.yaml")
    (source,) = yaml.load_documents(config_map["data"]["adapter.yaml"].encode(), "adapter.yaml")

    document = read_adapter(source.value, origin=Origin(source="adapter.yaml", document=source))

    assert [metric.name for metric in document.metrics] == [E, S]


def test_api_service_routes_to_the_adapter() -> None:
    (registration,) = DEPLOY.documents("apiservice.yaml")
    service = DEPLOY.of_kind("deployment.yaml", "Service")
    deployment = DEPLOY.of_kind("deployment.yaml", "Deployment")
    (config_map,) = DEPLOY.documents("configuration.yaml")

    template = deployment["spec"]["template"]
    (container,) = template["spec"]["containers"]
    ports = {port["name"]: port["containerPort"] for port in container["ports"]}
    assert registration["spec"]["service"]["name"] == service["metadata"]["name"]
    assert registration["spec"]["service"]["port"] in {
        port["port"] for port in service["spec"]["ports"]
    }
    assert service["spec"]["selector"].items() <= template["metadata"]["labels"].items()
    assert f"bindAddress: :{ports['https']}" in config_map["data"]["adapter.yaml"]
    assert template["spec"]["serviceAccountName"] == NAME
