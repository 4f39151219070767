"""What commands make of the stored data of 0.8.0, as cases for `harness/command_cases.py`."""

from tests.compat.checks.commands_0_6_0 import MARKED_KINDS
from tests.compat.freezing.builders import ready_node
from tests.compat.freezing.writers_0_5_0 import gang_settings
from tests.compat.freezing.writers_0_6_0 import GANG_CACHE, GANG_STATUS
from tests.compat.freezing.writers_0_8_0 import FIXTURES, MOVE, SUSPENDED, mixed_nodes
from tests.compat.harness.command_cases import JSON, report_of, with_and_without
from tests.compat.harness.files import read_json
from tests.compat.harness.objects import bound_pod, name_of, without
from tests.compat.harness.stored_clusters import stored_objects


def gang_status(sources):
    for name, key, fields in (
        ("evictions", "recentEvictions", ("workload", "evictedFor", "reason", "pods", "devices")),
        ("move", "moves", ("replica", "node", "step")),
    ):

        def entries(done, key=key, fields=fields):
            return [[entry[field] for field in fields] for entry in report_of(done)[key]]

        line = ["gang", "status", *sources.live(stored_objects(FIXTURES, name)), *JSON]
        yield f"stored: {key} in the gang status", {"with": line}, entries


def cleanup(sources):
    """With a status, it would first wait for the scheduler to stop."""
    for name, mark in (("suspended", SUSPENDED), ("move", MOVE)):
        items = without(stored_objects(FIXTURES, name), GANG_STATUS, GANG_CACHE)
        cluster = sources.cluster([*items, *MARKED_KINDS])

        def what_is_left(done, cluster=cluster, mark=mark):
            pods = sorted(map(name_of, cluster.all("Pod")))
            return {"exit": done.returncode, "pods": pods, "isMarked": mark in str(cluster.all())}

        line = ["cleanup", "--kubeconfig", cluster.kubeconfig]
        yield f"stored: cleanup undoes {mark}", {"with": line}, what_is_left


def move_setting(sources):
    """No move has begun. The chart writes the setting."""
    items = without(stored_objects(FIXTURES, "move"), GANG_STATUS, GANG_CACHE)
    items = [item for item in items if MOVE not in str(item)]
    settings = gang_settings({})
    settings["data"]["move-replicas"] = "true"

    def advises_setting(done):
        return {"advisesSetting": "--move-replicas" in str(report_of(done)["jobs"])}

    command = "why -n t job/train"
    variants = with_and_without(command, sources.file, [*items, settings], "move-replicas")
    yield "stored: move-replicas in the chart's gang ConfigMap", variants, advises_setting


def removals(sources):
    def removable(done):
        return {"removable": len(report_of(done)["removable"])}

    items = [read_json(FIXTURES / "stored/split-group.json"), *mixed_nodes()]
    items += [ready_node("other", {}), bound_pod("runs", {"cpu": "1"}, "other")]
    variants = with_and_without("consolidate", sources.file, items, "minSize")
    yield "stored: minSize of a limit in the output of groups", variants, removable

    items = read_json(FIXTURES / "stored/budget.anonymised.json.gz")["items"]
    variants = with_and_without("consolidate", sources.file, items, "duration")
    yield "stored: the duration of a budget in an anonymized snapshot", variants, removable


CASES = (gang_status, cleanup, move_setting, removals)
