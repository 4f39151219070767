"""NodeGroups and DeviceProfile documents for the autoscaler's providers."""

import json

from springtide.wire.documents import decode
from springtide.wire.source import InputSource

HEADER = {"apiVersion": "springtide.io/v1alpha1"}


def node_group(name, labels, **fields):
    return {
        "name": name,
        "maxSize": 10,
        "nodeSelector": {"matchLabels": labels},
        "template": {"labels": labels, "capacity": {"cpu": "24", "memory": "96Gi"}},
        **fields,
    }


def node_groups(*groups):
    return HEADER | {"kind": "NodeGroups", "groups": groups}


def device_profile(pool, *, device=None, **spec):
    """Return the profile of nodes with the label `pool`: one L4, unless `device` overrides it."""
    l4 = {"vendor": "NVIDIA", "type": "NVIDIA L4", "count": 1, "memoryMiB": 23034}
    spec |= {
        "nodeSelector": {"matchLabels": {"pool": pool}},
        "devices": [l4 | {"cores": 100, "slots": 10} | (device or {})],
    }
    return HEADER | {"kind": "DeviceProfile", "metadata": {"name": pool}, "spec": spec}


def decoded(*documents):
    return decode(
        [InputSource("test.json", json.dumps(document).encode()) for document in documents]
    )
