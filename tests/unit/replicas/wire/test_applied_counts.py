"""The count leaves kubectl's and Helm's copies of a manifest, and nothing else does."""

import gzip
import json
from base64 import b64decode, b64encode

import pytest
import yaml

from springtide.replicas.wire.applied_counts import (
    WorkloadName,
    last_applied_without_count,
    release_without_count,
)

CHAT = WorkloadName("Deployment", "ml", "chat")
OTHERS = """\
---
# Source: chat/templates/others.yaml
kind: StatefulSet
metadata: {name: chat}
spec:
  replicas: 2
---
kind: Deployment
metadata: {name: chat, namespace: staging}
spec:
  replicas: 3
--- # The router
kind: Deployment
metadata: {name: chat-router}
spec:
  replicas: 4
---
"""
BLOCK = """\
# Source: chat/templates/chat.yaml
kind: Deployment
metadata:
  name: chat
  annotations:
    note: |
      replicas: 9
spec:
  replicas: 1 # From the values
  minReadySeconds: 5
"""


def stored(manifest):
    release = {"name": "chat", "version": 3, "config": {"size": 10**20}, "manifest": manifest}
    return b64encode(b64encode(gzip.compress(json.dumps(release).encode()))).decode()


def release_of(data):
    return json.loads(gzip.decompress(b64decode(b64decode(data))))


def test_release_loses_only_the_line_of_the_workloads_count():
    edited = release_without_count(stored(OTHERS + BLOCK), CHAT)

    shorter = BLOCK.replace("  replicas: 1 # From the values\n", "")
    assert release_of(edited) == release_of(stored(OTHERS + shorter))
    assert release_without_count(edited, CHAT) is edited


@pytest.mark.parametrize(
    "text",
    [
        "{kind: Deployment, metadata: {name: chat}, spec: {replicas: 1, paused: false}}\n",
        "kind: Deployment\nmetadata: {name: chat}\nspec:\n  replicas:\n    1\n  paused: false\n",
        "kind: List\nitems:\n- {kind: Deployment, metadata: {name: chat}, spec: {replicas: 1, paused: false}}",
    ],
)
def test_count_without_a_line_of_its_own_is_removed_too(text):
    manifest = release_of(release_without_count(stored(OTHERS + text), CHAT))["manifest"]

    assert manifest.startswith(OTHERS)
    document = yaml.safe_load(manifest.removeprefix(OTHERS))
    assert document.get("items", [document])[0]["spec"] == {"paused": False}


@pytest.mark.parametrize("data", ["", "a", "YQ==", stored("chat: {replicas"), stored(BLOCK)[:-24]])
def test_unreadable_release_is_an_error(data):
    with pytest.raises(ValueError, match=r"."):
        release_without_count(data, CHAT)


def test_last_applied_manifest_loses_only_the_count():
    applied = {"kind": "Deployment", "metadata": {"name": "chat"}, "spec": {"paused": False}}
    annotation = json.dumps(applied | {"spec": {"paused": False, "replicas": 1}})

    edited = last_applied_without_count(annotation, CHAT)

    assert json.loads(edited) == applied
    assert last_applied_without_count(edited, CHAT) is edited
