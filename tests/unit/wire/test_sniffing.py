"""Objects and other text, told apart by their first bytes."""

import gzip

import pytest

from springtide.wire.sniffing import looks_like_manifest, may_hold_objects

YAML = b"apiVersion: v1\nkind: Pod\n"
JSON = b'{\n    "apiVersion": "v1",\n    "kind": "Pod"\n}\n'
MANIFESTS = {
    "helm": b"---\n# Source: chart/templates/job.yaml\n" + YAML,
    "helm from a registry": b"Pulled: example.com/chart:1\n---\n" + YAML,
    "kind first": b"kind: Pod\r\napiVersion: v1\r\n",
    "metadata first": b"metadata:\n  name: a\n" + YAML,
    "yaml list": b"- apiVersion: v1\n  kind: Pod\n",
    "directive": b"%YAML 1.1\n---\n" + YAML,
    "flow style": b"--- {apiVersion: v1, kind: Pod}\n",
    "commented flow style": b"---\n{\n  # A pod.\n  apiVersion: v1,\n  kind: Pod,\n}\n",
    "json": JSON,
    "json array": b"[\n" + JSON + b"]",
    "gzip": gzip.compress(YAML, mtime=0),
    "utf-16": YAML.decode().encode("utf-16"),
    "byte order mark": YAML.decode().encode("utf-8-sig"),
}
OTHER_INPUT = {
    "json with a comment, which the reader rejects": b"// A pod.\n" + JSON,
    "quoted keys": b'"apiVersion": "v1"\n"kind": "Pod"\n',
    "list without a version": b'{"kind": "List", "items": []}',
    "gcloud": b'[\n  {\n    "config": {"machineType": "a2-highgpu-1g"}, "name": "a"}]',
    "az": b'[{"provisioningState": "Succeeded", "vmSize": "Standard_NC6s_v3"}]',
    "aws": b'{"nodegroup": {"nodegroupName": "a", "scalingConfig": {}}}',
    "kubectl's log first": b"W0101 10:00:00.000000 1 warnings.go:70] deprecated\n" + JSON,
    "kubectl's error": b"Error from server (Forbidden): nodes is forbidden\n",
    "kubectl's empty list": b"No resources found\n",
}
LINES = {
    "names": b"job.batch/train\npod/kind\n",
    "names after a comment": b"\n# Teams\nml\nvision\n",
    "quoted names": b'"ml"\n"vision"\n',
    "columns": b"ml   train-0   0/1   Pending\n",
    "records": b'{"name": "a"}\n{"name": "b"}\n',
    "arrays": b'["ml", "a"]\n',
    "script": b"# deploy\nkubectl apply -f - <<EOF\n" + YAML,
}


@pytest.mark.parametrize("name", MANIFESTS)
def test_a_manifest_is_recognized(name):
    assert looks_like_manifest(MANIFESTS[name])


@pytest.mark.parametrize("name", MANIFESTS | OTHER_INPUT)
def test_input_is_read_however_little_of_it_has_arrived(name):
    data = (MANIFESTS | OTHER_INPUT)[name]

    assert may_hold_objects(data, is_whole=True)
    for size in range(1, len(data)):
        assert may_hold_objects(data[:size], is_whole=False), data[:size]


@pytest.mark.parametrize("name", LINES)
def test_the_lines_of_a_loop_or_script_are_no_objects_even_if_more_may_follow(name):
    assert not may_hold_objects(LINES[name], is_whole=False)
    assert not looks_like_manifest(LINES[name])


@pytest.mark.parametrize("text", [b"", b"\n", b"---\n# Nothing.\n", b"replicas: 2\n", b"last-name"])
def test_text_that_ends_without_an_object_is_no_input(text):
    assert not may_hold_objects(text, is_whole=True)
    assert not looks_like_manifest(text)
