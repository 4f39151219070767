"""The cluster of `springtide demo ui`, as objects that a test can change."""

import json
from pathlib import Path

import yaml

EXAMPLES = Path(__file__).parents[3] / "examples"
NOW_S = 1_798_363_800
HOMES = ["ip-10-42-5-31.ec2.internal", "ip-10-42-8-77.ec2.internal"]
STATUS = "ConfigMap/cluster-autoscaler-status"
RECORDS = "ConfigMap/springtide-gang-status"
EVENT = "Event/qwen-72b-instruct-pvglsd6lm-62xp5.1"
RANKS = "Pod/bert-finetune-0-x7k2p", "Pod/bert-finetune-1-m4c9d"


def peak(*without):
    """Return the objects by `Kind/name`."""
    objects = {}
    for path in sorted(EXAMPLES.glob("ml-platform*/*.yaml")):
        for document in yaml.load_all(path.read_text(), yaml.CSafeLoader):
            for item in document.get("items", [document]):
                key = f"{item['kind']}/{item.get('metadata', {}).get('name')}"
                objects[f"{key}/{len(objects)}" if key in objects else key] = item
    for key in without:
        del objects[key]
    # YAML's aliases share their values.
    return json.loads(json.dumps(objects))


def reword(config_map, old, new):
    config_map["data"] = {key: text.replace(old, new) for key, text in config_map["data"].items()}


def dump(objects):
    return json.dumps({"kind": "List", "items": list(objects.values())}).encode()
