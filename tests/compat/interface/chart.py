"""The keys of the chart's values, and the fields of the DeviceProfile CRD."""

import yaml

from tests.compat.harness.files import ROOT, read_json

CHART = ROOT / "deploy/charts/springtide"


def chart(_workspace):
    schema = read_json(CHART / "values.schema.json")
    values = schema_facts(schema, schema)
    drop_defaulted(values, yaml.safe_load((CHART / "values.yaml").read_bytes()))
    seen = {"chart: required values": {"$atMost": values["$atMost"]}}
    for key, facts in values.items():
        if not key.startswith((":", "$")):
            seen[f"chart: values {key}"] = facts

    definition = yaml.safe_load((CHART / "crds/deviceprofiles.springtide.io.yaml").read_bytes())
    for version in definition["spec"]["versions"]:
        seen[f"chart: DeviceProfile CRD {version['name']}"] = {
            "served": version["served"],
            "fields": schema_facts(version["schema"]["openAPIV3Schema"], {}),
        }
    return seen


def schema_facts(node, root):
    """The properties, types, words and required keys of a JSON schema, however it uses $ref."""
    if not isinstance(node, dict):
        return {}
    node = resolve(node, root)
    types = node.get("type", [])
    if isinstance(types, str):
        types = [types]
    facts = {name: schema_facts(each, root) for name, each in node.get("properties", {}).items()}
    facts |= {f":{name}": 1 for name in types}
    facts |= {f"={word}": 1 for word in node.get("enum", ())}
    for keyword in ("items", "additionalProperties"):
        if entries := schema_facts(node.get(keyword), root):
            facts["[]"] = entries
    for keyword in ("anyOf", "oneOf", "allOf"):
        for alternative in node.get(keyword, ()):
            facts = schema_facts(alternative, root) | facts
    if "properties" in node:
        facts["$atMost"] = node.get("required", [])
    return facts


def resolve(node, root):
    if "$ref" not in node:
        return node
    target = root
    for part in node["$ref"].split("/")[1:]:
        target = target[part]
    return target | node


def drop_defaulted(facts, defaults):
    """A key that values.yaml sets may be required: Helm merges the defaults in."""
    if "$atMost" in facts:
        facts["$atMost"] = [key for key in facts["$atMost"] if key not in defaults]
    for key, default in defaults.items():
        if isinstance(default, dict) and isinstance(facts.get(key), dict):
            drop_defaulted(facts[key], default)
