"""Runs a page's commands against a control plane, with real Helm and kubectl."""

import threading
from concurrent.futures import ThreadPoolExecutor

from tests.e2e.support.extender_process import EXECUTABLE
from tests.support.harness.tutorials import follow
from tools.kubectl import find_kubectl, helm_path


def run_recipe(cluster, text, folder, step, *, repeat_s=0, **variables):
    """Follow the page, and call `step` meanwhile."""
    assert "https://" not in text
    programs = folder / "bin"
    programs.mkdir()
    for name, path in (
        ("helm", helm_path()),
        ("kubectl", find_kubectl()),
        ("springtide", EXECUTABLE),
    ):
        (programs / name).symlink_to(path)
    variables |= {"REGISTRY": "registry.invalid", "KUBECONFIG": cluster.plane.kubeconfig("admin")}
    pool = ThreadPoolExecutor()
    reader = pool.submit(
        follow, text, folder, programs=programs, variables=variables, repeat_s=repeat_s
    )
    pool.shutdown(wait=False)
    finished = threading.Event()
    reader.add_done_callback(lambda _: finished.set())
    while not finished.wait(0.3):
        step()
    reader.result()
