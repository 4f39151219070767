"""The objects that users apply. A tool that prunes deletes one that is dropped or renamed."""

from tests.compat.harness.objects import name_of


def printed_objects(workspace, fixtures, *cases):
    reports = workspace.reports({case: case.split() for case in cases}, cwd=fixtures)
    seen = {}
    for case, (code, report) in reports.items():
        objects = {}
        for item in report["items"]:
            objects[f"{item['kind']}/{name_of(item)}"] = item["apiVersion"]
            if item["kind"] == "ScaledObject":
                seen[f"json: the ScaledObject of {case}"] = with_triggers_by_name(item)
        seen[f"objects: {case}"] = {"exit": code, "objects": objects}
    return seen


def with_triggers_by_name(scaled_object):
    """A list must stay equal, which would keep a trigger from gaining a field."""
    triggers = {trigger["name"]: trigger for trigger in scaled_object["spec"]["triggers"]}
    return scaled_object | {"spec": scaled_object["spec"] | {"triggers": triggers}}
