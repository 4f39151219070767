"""Registers an add-on's admission webhooks, which it serves on a loopback port."""

import yaml

WEBHOOKS = "/apis/admissionregistration.k8s.io/v1"


def client_config(port, authority, path):
    """Return how the API server reaches a webhook. `authority` is an encoded CA bundle."""
    return {"url": f"https://127.0.0.1:{port}{path}", "caBundle": authority}


def register_webhooks(plane, name, manifests, *, port, authority, adapt=None):
    """Register the webhooks among an add-on's manifests.

    `adapt` takes a webhook, and returns the one to register or None.
    """
    file = next(file for file in manifests if file.name == "manifests.yaml")
    for item in yaml.load_all(file.read_bytes(), yaml.CSafeLoader):
        # Every add-on's configurations have the same names.
        item["metadata"]["name"] = f"{name}-{item['metadata']['name']}"
        for webhook in item["webhooks"]:
            path = webhook["clientConfig"]["service"]["path"]
            webhook["clientConfig"] = client_config(port, authority, path)
        if adapt is not None:
            item["webhooks"] = list(filter(None, map(adapt, item["webhooks"])))
        plane.create(f"{WEBHOOKS}/{item['kind'].lower()}s", item)
