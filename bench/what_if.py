"""The CPU time of the web UI's "What if", beside `why -f` on the same files.

The cluster is the production-like one of `realistic`, with 1,000 nodes. The pasted manifest is a
Job for the serving pools. The form's pods may use any GPU, so they compete with all pending pods,
and `why -f` gets a Job of equal pods. Each figure is the worst of three requests, including the
server's first, against the best of three runs of the command.
"""

import json
import subprocess
import sys
import tempfile
import urllib.request
from collections.abc import Iterator
from pathlib import Path

from bench import realistic_cluster
from bench.figure import Figure, process_cpu_s
from bench.realistic import new_job
from bench.realistic_cluster import Json
from bench.size import sized
from bench.subprocesses import run_command
from tests.support.builders import applied

NODES, ROUNDS = sized((1000, 3), tiny=(20, 1))
SEED = 873
SPRINGTIDE = [sys.executable, "-m", "springtide"]


def measure() -> Iterator[Figure]:
    with tempfile.TemporaryDirectory() as folder:
        dump, job = Path(folder, "cluster.json"), Path(folder, "job.json")
        dump.write_text(realistic_cluster.dump(NODES, SEED))
        why = [*SPRINGTIDE, "why", "-f", str(dump), "-f", str(job)]
        questions = {
            "a manifest": (new_job(), ""),
            "the form": (_job_of_the_form(), "&size=gpu=1&count=2"),
        }
        with subprocess.Popen([*SPRINGTIDE, "ui", dump], stdout=subprocess.PIPE, text=True) as ui:
            try:
                url = ui.stdout.readline().strip().replace("/?", "/what-if?")
                for name, (manifest, query) in questions.items():
                    job.write_text(json.dumps(manifest))
                    why_s = min(run_command(why).cpu_s for _ in range(ROUNDS))
                    body = None if query else job.read_bytes()
                    page_s = max(_request_s(ui.pid, url + query, body) for _ in range(ROUNDS))
                    note = f"{page_s:.2f} s against {why_s:.2f} s of CPU"
                    yield Figure(f"{name} vs why -f", page_s / why_s, "times", note)
            finally:
                ui.kill()


def _job_of_the_form() -> Json:
    job = applied.job(gpus=1, parallelism=2)
    job["spec"]["template"]["spec"]["tolerations"] = [{"key": applied.GPU, "operator": "Exists"}]
    return job


def _request_s(pid: int, url: str, body: bytes | None) -> float:
    opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))
    used_s = process_cpu_s(pid)
    with opener.open(url, body) as response:
        assert len(json.load(response)["answers"]) == 1
    return process_cpu_s(pid) - used_s
