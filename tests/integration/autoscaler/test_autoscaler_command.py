"""`springtide autoscaler` as a process, and its errors at start-up."""

import asyncio
import json
import sys
from pathlib import Path

import pytest

from springtide.apps.autoscaler.settings import AutoscalerSettings
from springtide.cli.main import run
from tests.support.builders.gpu_clusters import node_groups, plain_node, stored
from tests.support.builders.manifests import scheduler_config
from tests.support.fakes.kube_api import KubeApi, serve_api
from tests.support.fakes.list_server import kubeconfig
from tests.support.fakes.object_store import ObjectStore
from tests.support.harness.autoscaler import NODE_KIND, POD_KIND, UNSCHEDULABLE

DRAINS = "--scale-down-in-companion-mode"
OLD_DEFAULTS = [
    "--scale-down-gpu-utilization-threshold=0.5",
    "--scale-down-unneeded-time=10m",
    "--scale-down-delay-after-add=10m",
    "--unremovable-node-recheck-timeout=5m",
]
COMMAND = [
    "autoscaler",
    "--cloud-provider=kwok",
    "-f",
    "groups",
    "--kubeconfig=kubeconfig",
    "--address=127.0.0.1:0",
]


@pytest.fixture(autouse=True)
def _files(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    pools = {
        name: {"template": {"labels": {"pool": name}, "capacity": {"cpu": 4}}} for name in "ab"
    }
    extender = {"urlPrefix": "https://127.0.0.1:1", "filterVerb": "filter", "enableHTTPS": True}
    for name, document in {
        "groups": node_groups(**pools),
        "negative": node_groups(c={"minSize": -1}),
        "node": plain_node("n"),
        "scheduler": scheduler_config(extenders=[extender]),
    }.items():
        Path(name).write_text(json.dumps(document))


@pytest.mark.parametrize(
    ("flags", "message"),
    [
        ("--v=4 --turbo --fast=1", "not implemented: --turbo, --fast."),
        ("--capacity-quotas-enabled", "Remove --capacity-quotas-enabled=true. Capacity"),
        ("--other-autoscaler-lease=lease", "NAMESPACE/NAME"),
        ("--scan-intervall=1s", "--scan-interval"),
        ("--scan-interval=0", "--scan-interval must be positive"),
        ("--cores-total=9:1", "Use [MIN:]MAX"),
        ("--gpu-total=0:8", "Use TYPE:[MIN:]MAX"),
        ("--scale-down-utilization-threshold=nan", "finite"),
        ("--max-node-group-backoff-duration=1m", "at least --initial"),
        ("--namespace=a/b", "Kubernetes name"),
        ("-f negative", "groups[0].minSize"),
        ("-f node", "read from the cluster"),
        ("--scheduler-config-file=node", "KubeSchedulerConfiguration"),
        pytest.param(
            "--scheduler-config-file=scheduler --extender-strict-tls",
            "extenders[0]",
            id="strict extender TLS",
        ),
        ("status", "Put the flags after"),
    ],
)
def test_bad_configuration_is_rejected_before_connecting(flags, message, capsys):
    assert run([*COMMAND, *flags.split()]) == 2
    assert message in capsys.readouterr().err


@pytest.mark.exhaustive
def test_the_process_scales_up_reports_its_status_and_releases_its_lease(capsys):
    store = ObjectStore()
    for name, cpu in [("fits", 3), ("huge", 9)]:
        pod = stored(name, {"cpu": cpu}) | {"status": {"conditions": [UNSCHEDULABLE]}}
        store.create(POD_KIND, "default", pod)

    async def scenario():
        async with serve_api(KubeApi(store)) as url, asyncio.timeout(100):
            status = ["autoscaler", "status", "--kubeconfig", kubeconfig(Path("kubeconfig"), url)]
            codes = [await asyncio.to_thread(run, status)]
            changed = asyncio.Event()
            store.listeners.append(lambda _: changed.set())
            process = await asyncio.create_subprocess_exec(
                sys.executable, "-m", "springtide", *COMMAND
            )
            try:
                while "cloudProviderTarget: 1" not in str(store.list_objects(("", "configmaps"))):
                    await changed.wait()
                    changed.clear()
                codes.append(await asyncio.to_thread(run, status))
            finally:
                process.terminate()
                codes.append(await process.wait())
            return codes

    assert asyncio.run(scenario()) == [1, 0, 0]
    output = capsys.readouterr().out
    assert output.splitlines()[1].split()[:4] == ["a", "0", "50", "1"]
    assert "default/huge: pod didn't trigger scale-up: 2 Insufficient cpu" in output
    assert len(store.list_objects(NODE_KIND)) == 1
    assert not store.list_objects(("coordination.k8s.io", "leases"))[0]["spec"].get(
        "holderIdentity"
    )


@pytest.mark.parametrize(
    ("flags", "expected"),
    [
        (["--cloud-provider=karpenter", DRAINS], (1.0, 60, 600, 0, 60)),
        (["--cloud-provider=placeholder", DRAINS], (1.0, 60, 600, 0, 60)),
        (["--cloud-provider=karpenter", DRAINS, *OLD_DEFAULTS], (0.5, 600, 0, 600, 300)),
        (["--cloud-provider=karpenter", DRAINS, OLD_DEFAULTS[0]], (0.5, 60, 600, 0, 60)),
        (["--cloud-provider=karpenter"], (0.5, 600, 0, 600, 300)),
        (["--cloud-provider=clusterapi", DRAINS], (0.5, 600, 0, 600, 300)),
    ],
)
def test_only_a_companions_drains_have_their_own_defaults(flags, expected, monkeypatch):
    servers = []
    monkeypatch.setattr("springtide.cli.autoscaler.run.run_server", servers.append)

    run(["autoscaler", *flags])

    (settings,) = (arg for arg in servers[0].args if isinstance(arg, AutoscalerSettings))
    options = settings.scale_down
    assert expected == (
        options.gpu_utilization_threshold,
        options.unneeded_s,
        settings.swing_s,
        settings.delay_after_add_s,
        options.recheck_s,
    )
