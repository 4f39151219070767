"""deploy/replicas-guard is consistent and grants exactly the permissions used."""

import re
from pathlib import Path
from typing import Final

from springtide.edge.kube.transport import ApiRequest
from springtide.replicas.wire.config.guard import read_guard
from springtide.wire import yaml
from springtide.wire.origin import Origin
from tests.support.builders.admission_reviews import scale_review
from tests.support.fakes.prometheus_api import FakePrometheus, prometheus
from tests.support.harness.adapter import FakeAuthApi, S
from tests.support.harness.deploy_folder import DeployFolder
from tests.support.harness.extender import run
from tests.support.harness.guard import running_guard, workload

DEPLOY: Final = DeployFolder("replicas-guard")
NAME: Final = "springtide-replicas-guard"

Permission = tuple[str, str, str]


def required_permission(request: ApiRequest) -> Permission:
    match = re.fullmatch(r"/apis/apps/v1/namespaces/[^/]+/(\w+)/[^/]+(/scale)?", request.path)
    if match is not None:
        return "apps", f"{match[1]}{match[2] or ''}", "get"
    assert re.fullmatch(r"/api/v1/namespaces/[^/]+/pods", request.path), request.path
    return "", "pods", "list"


def test_role_grants_exactly_the_permissions_used(tmp_path: Path) -> None:
    auth_api = FakeAuthApi()
    for name, resource in (("chat", "statefulsets"), ("web", "deployments")):
        workload(auth_api, name, replicas=2, resource=resource)

    async def work(api: FakePrometheus) -> None:
        for name in ("chat", "web"):
            api.put_member(S, 1, member=f"{name}-0", target=name)
        async with running_guard(tmp_path, auth_api, api) as guard:
            await guard.review(scale_review(2, 1))
            await guard.review(scale_review(2, 1, name="web", resource="deployments"))

    with prometheus() as api:
        run(work(api))
    granted = {
        (group, resource, verb)
        for rule in DEPLOY.of_kind("rbac.yaml", "ClusterRole")["rules"]
        for group in rule["apiGroups"]
        for resource in rule["resources"]
        for verb in rule["verbs"]
    }

    assert {required_permission(request) for request in auth_api.requests} == granted


def test_configuration_is_valid() -> None:
    (config_map,) = DEPLOY.documents("configuration.yaml")
    (source,) = yaml.load_documents(config_map["data"]["guard.yaml"].encode(), "guard.yaml")

    document = read_guard(source.value, origin=Origin(source="guard.yaml", document=source))

    assert document.exempt.groups == ("system:masters",)


def test_webhook_routes_to_the_guard() -> None:
    (registration,) = DEPLOY.documents("webhook.yaml")
    service = DEPLOY.of_kind("deployment.yaml", "Service")
    deployment = DEPLOY.of_kind("deployment.yaml", "Deployment")
    (config_map,) = DEPLOY.documents("configuration.yaml")

    template = deployment["spec"]["template"]
    (container,) = template["spec"]["containers"]
    ports = {port["name"]: port["containerPort"] for port in container["ports"]}
    for hook in registration["webhooks"]:
        reference = hook["clientConfig"]["service"]
        assert (reference["name"], reference["path"]) == (service["metadata"]["name"], "/validate")
        assert reference["port"] in {port["port"] for port in service["spec"]["ports"]}
        assert hook["failurePolicy"] == "Ignore"
    assert service["spec"]["selector"].items() <= template["metadata"]["labels"].items()
    assert f"bindAddress: :{ports['https']}" in config_map["data"]["guard.yaml"]
    assert template["spec"]["serviceAccountName"] == NAME
    assert container["args"] == ["replicas", "guard", "--config=/config/guard.yaml"]
