"""A live report reads the Deployments of a namespace only if the gang scheduler updates one."""

import json

import pytest

from springtide.cli.main import run
from tests.support.builders.updating import updating
from tests.support.fakes.list_server import ListReply, api_server, kubeconfig

DEPLOYMENTS = "/apis/apps/v1/namespaces/default/deployments"


@pytest.mark.parametrize("command", [["gang", "plan"], ["why", "pod/w-new-0", "--warnings"]])
@pytest.mark.parametrize(("old", "is_updating"), [("rrrr", True), ("", False)])
def test_the_deployment_of_an_update_is_listed(tmp_path, capsys, command, old, is_updating):
    *objects, deployment = updating(4, old=old, new="p")
    page = json.dumps({"kind": "DeploymentList", "apiVersion": "apps/v1", "items": [deployment]})
    with api_server([item for item in objects if item["kind"] in {"Node", "Pod"}]) as server:
        server.scripted[DEPLOYMENTS] += [ListReply(body=page.encode())] * 2
        run([*command, "--kubeconfig", kubeconfig(tmp_path / "config", server.url)])

    printed = capsys.readouterr()
    text = " ".join((printed.out + printed.err).split())
    assert "w-new-0" in text
    assert "its update" not in text
    assert any(item.path == DEPLOYMENTS for item in server.requests) == is_updating
