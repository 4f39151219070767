"""A control plane with kwok and the extender, on which the installed autoscaler runs."""

import json
import signal
import urllib.request
from contextlib import contextmanager, nullcontext
from pathlib import Path

import pytest

from springtide.apps.autoscaler.simulated_plugins import SimulatedDevices, SimulatedPlugins
from springtide.base.annotations import OWNED_LABEL
from springtide.edge import cluster as api
from springtide.state.inputs import families_of
from springtide.state.registry import PlacementPolicies
from tests.e2e.support.autoscaler.addons import background_client, by_name, start_kwok
from tests.e2e.support.autoscaler.chart_account import chart_values, create_account
from tests.e2e.support.commands import PlaneOptions
from tests.e2e.support.controlplane import MISSING, all_programs, control_plane
from tests.e2e.support.extender_process import EXECUTABLE, RESOURCES, extender_config
from tests.e2e.support.extender_replica import replica
from tests.e2e.support.objects import NODES, PODS, phases
from tests.support.builders.node_groups import decoded, device_profile
from tests.support.harness.polling import eventually
from tests.support.harness.ports import free_port

EXAMPLE = Path(__file__).parents[4] / "examples" / "sandbox" / "autoscaler.yaml"
PLACEHOLDERS = f"/api/v1/namespaces/springtide-placeholders/pods?labelSelector={OWNED_LABEL}"
WAIT_S = 240
SHORT_TIMERS = (
    "--scan-interval=500ms",
    "--scale-down-unneeded-time=1s",
    "--scale-down-delay-after-add=0s",
    "--node-delete-delay-after-taint=500ms",
    "--unremovable-node-recheck-timeout=1s",
)


class Sandbox:
    """`created` has the name of every node since the last `reset`, also of short-lived ones."""

    def __init__(self, plane, loop=None, cluster=None):
        self.plane, self.loop, self.cluster = plane, loop, cluster
        self.created = []
        self._autoscalers = set()
        self._accounts = {}

    def start_autoscaler(
        self, *flags, name="autoscaler", wait=True, timers=SHORT_TIMERS, executable=EXECUTABLE
    ):
        """Start it with the chart's permissions, and with short timers, which `flags` override."""
        if (values := chart_values(flags)) not in self._accounts:
            account = f"autoscaler-{len(self._accounts)}"
            self._accounts[values] = create_account(self.plane, account, values)
        access, variables = self._accounts[values]
        address = f"127.0.0.1:{free_port()}"
        command = [
            executable,
            "autoscaler",
            f"--kubeconfig={access}",
            f"--address={address}",
            "--leader-elect=false",
            *timers,
            *flags,
        ]
        self._autoscalers.add(name)
        self.plane.processes.start(name, command, environ=variables)
        if wait:
            self.plane.processes.wait_until(
                lambda: is_ready(address), "ready", name=name, timeout_s=WAIT_S
            )

    def kill_autoscaler(self, name="autoscaler"):
        self.plane.stop(name, sig=signal.SIGKILL)

    def write(self, name, *documents):
        path = self.plane.layout.file(name)
        path.write_text("\n---\n".join(map(json.dumps, documents)))
        return path

    def nodes(self):
        return by_name(self.plane, NODES)

    def events(self, reason):
        events = self.plane.request("GET", f"/api/v1/events?fieldSelector=reason={reason}")["items"]
        return [event["message"] for event in events]

    def wait_for_nodes(self, count):
        eventually(lambda: list(self.nodes()), lambda names: len(names) == count, timeout_s=WAIT_S)

    def wait_for_pods(self, count):
        """Wait until there are this many pods and all are running."""
        eventually(
            lambda: list(phases(self.plane).values()),
            lambda actual: actual == ["Running"] * count,
            timeout_s=WAIT_S,
        )

    def delete_pods(self):
        self.plane.request("DELETE", PODS, {"gracePeriodSeconds": 0})

    def reset(self, node_selector=""):
        """Stop the autoscalers, remove what they have left, and check their logs."""
        logs = ""
        while self._autoscalers:
            if (name := self._autoscalers.pop()) in self.plane.processes:
                self.kill_autoscaler(name)
            logs += self.plane.processes.log(name).read_text()
            self.plane.processes.log(name).write_text("")
        self.delete_pods()
        self.plane.request("DELETE", PLACEHOLDERS, {"gracePeriodSeconds": 0})
        self.plane.request("DELETE", f"{NODES}?labelSelector={node_selector}")
        for namespace in ("default", "kube-system", "springtide-placeholders"):
            self.plane.request("DELETE", f"/api/v1/namespaces/{namespace}/events")
        status = "/api/v1/namespaces/kube-system/configmaps"
        for name in by_name(self.plane, status):
            if name.endswith("autoscaler-status"):
                self.plane.request("DELETE", f"{status}/{name}")
        self.created.clear()
        assert "Traceback" not in logs, logs
        assert "is forbidden: User" not in logs, logs

    async def on_node(self, event):
        if isinstance(event, api.Added):
            self.created.append(event.key)


@contextmanager
def running_sandbox(folder, *, has_extender=True, managed=RESOURCES, stages=(), **plane_options):
    """The scheduler calls the extender for the pods that request one of the `managed` resources."""
    port = free_port()
    options = PlaneOptions(
        has_controllers=True,
        extenders=(extender_config(port, managed),) if has_extender else (),
        **plane_options,
    )
    with (
        control_plane(all_programs() or pytest.skip(MISSING), folder, options) as plane,
        replica(plane, port=port, kubeconfig=plane.kubeconfig("admin"))
        if has_extender
        else nullcontext(),
        background_client(plane) as (loop, cluster),
    ):
        start_kwok(plane, stages)
        sandbox = Sandbox(plane, loop, cluster)
        watch = loop.start(cluster.follow(api.TypedResource(api.NODES, len), sandbox.on_node))
        try:
            yield sandbox
        finally:
            watch.cancel()


@contextmanager
def simulated_plugins(sandbox, label="simulated-plugin", devices=None, delay_s=1):
    """Register cards on each node with this label. `devices` has them by the label's value."""
    devices = devices or {"l4": {}}
    inputs = {
        value: decoded(device_profile("cards", device=cards)) for value, cards in devices.items()
    }
    plugins = SimulatedPlugins(
        sandbox.cluster,
        label,
        {value: SimulatedDevices(item.profiles[0], delay_s) for value, item in inputs.items()},
        families=families_of(decoded(), PlacementPolicies()),
        log=lambda *_, **__: None,
    )
    running = sandbox.loop.start(plugins.run())
    try:
        yield
    finally:
        running.cancel()


def is_ready(address):
    try:
        with urllib.request.urlopen(f"http://{address}/readyz", timeout=5):
            return True
    except urllib.error.HTTPError as error:
        error.close()
    except OSError:
        pass
    return False
