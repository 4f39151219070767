"""In a live cluster, a missing status counts against the gang scheduler only if it was looked for."""

import json

import pytest

from springtide.cli.main import run
from tests.support.builders import lives as life
from tests.support.builders.queued_jobs import api_object, pod_spec
from tests.support.builders.waits import with_spec
from tests.support.fakes.list_server import PATHS, api_server, kubeconfig, status

GANG = "springtide-gang"


def published(namespace, text=None):
    records = {"version": 1, "scheduler": GANG, "expires": 0, "entries": [], "binds": 2**40}
    metadata = {"name": f"{GANG}-status", "namespace": namespace}
    data = {"evicted": text or json.dumps(records)}
    return {"apiVersion": "v1", "kind": "ConfigMap", "metadata": metadata, "data": data}


@pytest.mark.parametrize(
    ("objects", "is_forbidden", "is_absent"),
    [
        ([], False, True),
        ([], True, False),
        ([published("kube-system")], False, False),
        ([published("elsewhere")], False, False),
        ([published("kube-system", "of a later release")], False, False),
    ],
    ids=["missing", "forbidden", "current", "in another namespace", "unreadable"],
)
def test_only_a_status_that_is_known_to_be_missing_counts(
    objects, is_forbidden, is_absent, tmp_path, capsys
):
    earlier = with_spec(life.pod("earlier", None), schedulerName=GANG)
    manifest = tmp_path / "new.json"
    manifest.write_text(json.dumps(api_object("v1", "Pod", "new", pod_spec(1, schedulerName=GANG))))

    with api_server([*life.nodes(2), earlier, *objects]) as server:
        if is_forbidden:
            server.scripted[PATHS["ConfigMap"]] += [status(403)] * 50
        code = run(
            ["why", "-f", str(manifest), "--kubeconfig", kubeconfig(tmp_path / "c", server.url)]
        )

    text = " ".join(capsys.readouterr().out.split())
    assert (code < 2, f"ConfigMap {GANG}-status does not exist" in text) == (True, is_absent)
