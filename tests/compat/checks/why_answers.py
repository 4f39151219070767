"""Ask `why` about the situations in `why_situations.py`."""

from collections import defaultdict
from contextlib import ExitStack

from tests.compat.checks import why_situations
from tests.compat.harness.exit_code_table import read_rows
from tests.compat.harness.fake_cluster import fake_cluster

COLUMN_FLAGS = {
    "plain": [],
    "waiting": ["--allow-waiting"],
    "scale-up": ["--allow-scale-up"],
    "preemption": ["--allow-preemption"],
    "incomplete": ["--allow-incomplete"],
    "wait": ["--wait", "--timeout", "0"],
    "names": ["-o", "name"],
}


def job_arguments(workspace, situation):
    if situation.manifest:
        return ["-f", workspace.list_file([situation.manifest])]
    return ["-n", "t", situation.name]


def exit_codes(workspace):
    """Run each cell of the table."""
    commands = {}
    with ExitStack() as clusters:
        for row in read_rows():
            situation = getattr(why_situations, row.situation)()
            items = situation.cluster()
            subject = job_arguments(workspace, situation) if row.form == "job" else []
            for column in row.cells:
                if column == "wait":
                    cluster = clusters.enter_context(fake_cluster(workspace, items))
                    source = ["--kubeconfig", cluster.kubeconfig]
                else:
                    source = ["-f", workspace.list_file(items)]
                commands[row.check, column] = ["why", *source, *subject, *COLUMN_FLAGS[column]]
        results = workspace.batch(commands)
    seen = defaultdict(dict)
    for (check, column), done in results.items():
        seen[check][column] = len(done.stdout.split()) if column == "names" else done.returncode
    return seen


def cause_keys(workspace, *names):
    commands = {}
    for name in names:
        situation = getattr(why_situations, name)()
        path = workspace.list_file(situation.cluster())
        commands[name] = ["why", "-f", path, *job_arguments(workspace, situation)]
    seen = {}
    for name, (_, report) in workspace.reports(commands).items():
        seen[f"json: cause.key of {name}"] = report["jobs"][0]["cause"]["key"]
    return seen
