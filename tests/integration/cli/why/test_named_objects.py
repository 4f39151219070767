"""A live `why` reads the Deployment that it is asked about, and says which kinds it does not read."""

import json

import pytest

from springtide.cli.main import run
from tests.support.builders.queued_jobs import api_object, batch_job, gpu_node, pod_spec
from tests.support.builders.statuses import NOON, stored_pod
from tests.support.fakes.list_server import PATHS, ListReply, api_server, kubeconfig, status

DEPLOYMENTS = "/apis/apps/v1/namespaces/default/deployments"
RIGHTS = pytest.mark.parametrize("is_owner", [False, True])


@pytest.fixture
def why(tmp_path, capsys):
    def execute(objects, *flags, is_owner, deployments=None):
        with api_server([gpu_node("a"), *objects]) as server:
            server.serve_namespace("default")
            server.scripted[DEPLOYMENTS] += [deployments] * 3 if deployments else []
            if is_owner:
                for path in (PATHS["Node"], "/api/v1/namespaces/modelset/pods"):
                    server.scripted[path].append(status(403))
            code = run(["why", "--kubeconfig", kubeconfig(tmp_path / "c", server.url), *flags])
        printed = capsys.readouterr()
        whole = (item for item in server.requests if "fieldSelector" not in item.query)
        lists = [item.path for item in whole if item.path.endswith("/deployments")]
        return code, " ".join((printed.out + printed.err).split()), lists

    return execute


@RIGHTS
@pytest.mark.parametrize(
    "name", ["deploy/chat", "deployment.apps/default/chat", "deploy chat", "default/chat", "chat"]
)
def test_a_named_deployment_is_read(why, name, is_owner):
    template = {"metadata": {"labels": {"app": "chat"}}, "spec": pod_spec(1)}
    spec = {"selector": {"matchLabels": {"app": "chat"}}, "template": template}
    metadata = {"namespace": "default", "uid": "uid-chat", "creationTimestamp": NOON}
    items = [api_object("apps/v1", "Deployment", "chat", spec, **metadata)]
    page = json.dumps({"kind": "DeploymentList", "apiVersion": "apps/v1", "items": items})

    code, text, lists = why(
        [], *name.split(), is_owner=is_owner, deployments=ListReply(body=page.encode())
    )

    assert (code, set(lists)) == (1, {DEPLOYMENTS})
    assert "Deployment default/chat (1 pod of 1 GPU) is stuck" in text


@RIGHTS
def test_a_forbidden_deployment_is_known_by_its_pods(why, is_owner):
    pod = stored_pod("chat-1-x", node="a", owner="chat-1")
    pod["metadata"]["ownerReferences"][0]["kind"] = "ReplicaSet"
    pod["metadata"]["labels"] = {"pod-template-hash": "1"}

    _, text, _ = why([pod], "deploy/chat", "-owide", is_owner=is_owner, deployments=status(403))

    assert "Deployment default/chat" in text
    assert "deployments" not in text


@pytest.mark.parametrize(
    "flags", [["job/train"], ["pod/chat"], ["deploy/../chat"], ["-n", "a?b", "deploy/chat"]]
)
def test_other_names_list_no_deployments(why, flags):
    assert why([], *flags, is_owner=False)[2] == []


@RIGHTS
def test_an_object_of_an_unread_kind_is_judged_by_its_workloads(why, is_owner):
    owner = {"kind": "ModelSet", "name": "llm", "uid": "uid-llm", "controller": True}
    job = batch_job("prefill", 1)
    job["metadata"] |= {"namespace": "default", "uid": "uid-prefill", "ownerReferences": [owner]}

    code, text, _ = why([job], "-n", "default", "modelset/llm", is_owner=is_owner)

    assert code == (1 if is_owner else 0)
    assert text.startswith("ModelSet default/llm")


@pytest.mark.parametrize(("name", "is_kind"), [("modelset/llm", True), ("default/x", False)])
def test_a_prefix_that_is_no_namespace_may_be_an_unread_kind(why, name, is_kind):
    code, text, _ = why([stored_pod("train")], "-n", "default", name, is_owner=False)

    assert (code, "is not read from a cluster" in text) == (2, is_kind)
