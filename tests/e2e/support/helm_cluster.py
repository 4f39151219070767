"""Installs charts with real Helm, and runs the pods of their Deployments as local processes.

A container gets its rendered command, environment, files and service account. Only mount paths and listen
addresses are replaced. The API server reaches Services through an egress proxy that resolves them by selector
and port name, so webhooks and APIServices are used unchanged, with their certificates.
"""

import asyncio
import base64
import json
import os
import re
import signal
import subprocess
import sys
import tempfile
from collections import defaultdict
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager, suppress
from pathlib import Path

import httpx2

from tests.e2e.support.commands import PlaneOptions
from tests.e2e.support.extender_process import EXECUTABLE
from tests.e2e.support.node_fleet import BackgroundLoop
from tests.e2e.support.service_proxy import relay
from tests.support.fakes.list_server import kubeconfig
from tests.support.harness.polling import eventually
from tests.support.harness.ports import free_port
from tools.kubectl import helm_path

NAMESPACE = "springtide"
CORE = f"/api/v1/namespaces/{NAMESPACE}"
DEPLOYMENTS = f"/apis/apps/v1/namespaces/{NAMESPACE}/deployments"
SCHEDULER = [sys.executable, str(Path(__file__).parents[3] / "deploy/image/scheduler")]
MERGE = "application/merge-patch+json"
TIMEOUT_S = 180
COUNTS = ("replicas", "updatedReplicas", "readyReplicas", "availableReplicas")


def helm(*arguments, check=True):
    result = subprocess.run([helm_path(), *arguments], capture_output=True, text=True, check=False)
    assert not (check and result.returncode), result.stdout + result.stderr
    return result


class HelmCluster:
    def __init__(self, namespace=NAMESPACE):
        self.plane = None
        self.namespace = namespace
        self.core = CORE.replace(NAMESPACE, namespace)
        self.deployments = DEPLOYMENTS.replace(NAMESPACE, namespace)
        self.variables = {}
        """More environment variables for every container."""
        self.ports = defaultdict(free_port)
        """Local ports by pod name and container port."""

    def helm(self, *arguments, check=True):
        access = ("--kubeconfig", self.plane.kubeconfig("admin"))
        return helm(*arguments, "-n", self.namespace, *access, check=check)

    def helm_with_cleanup(self, *arguments):
        """Run a command that starts the cleanup Job, and return its log. There is no Job controller."""
        jobs = f"/apis/batch/v1/namespaces/{self.namespace}/jobs"
        with ThreadPoolExecutor(1) as pool:
            command = pool.submit(self.helm, *arguments, f"--timeout={TIMEOUT_S}s")
            (job,) = eventually(lambda: self.get(jobs)["items"], bool)
            template, now = job["spec"]["template"], job["metadata"]["creationTimestamp"]
            template["metadata"]["name"] = "admitted"
            self.plane.create(f"{self.core}/pods?dryRun=All", template)
            log = self.run_command("springtide-cleanup", template["spec"])
            done = [{"type": kind, "status": "True"} for kind in ("SuccessCriteriaMet", "Complete")]
            status = {"startTime": now, "completionTime": now, "succeeded": 1, "conditions": done}
            self.patch(f"{jobs}/springtide-cleanup/status", {"status": status})
            command.result()
        return log

    def get(self, path):
        return self.plane.request("GET", path)

    def patch(self, path, body):
        return self.plane.request("PATCH", path, body, content_type=MERGE)

    def token(self, account, *audiences):
        body = {"spec": {"audiences": audiences}}
        return self.plane.create(f"{self.core}/serviceaccounts/{account}/token", body)["status"][
            "token"
        ]

    def start(self, *names, scheduler=SCHEDULER, executable=EXECUTABLE):
        """Create one pod of each Deployment, run its containers and wait for their probes."""
        programs = {"springtide": [executable], "scheduler": scheduler}
        counts = dict.fromkeys(COUNTS, 1)
        started = []
        for name in names:
            deployment = self.patch(f"{self.deployments}/{name}/status", {"status": counts})
            template = deployment["spec"]["template"]
            template["metadata"]["name"] = name
            # The pod runs here, so no scheduler or autoscaler must handle it.
            template["spec"]["schedulingGates"] = [{"name": "example.com/local"}]
            spec = self.plane.create(f"{self.core}/pods", template)["spec"]
            for container in spec["containers"]:
                self._run(name, spec, container, programs)
                started.append((name, container))
        for name, container in started:
            for probe in {"livenessProbe", "readinessProbe"} & container.keys():
                self._wait(name, container, container[probe]["httpGet"])

    def run_pod(self, pod, *, prefix="", scheduler=SCHEDULER, executable=EXECUTABLE):
        """Run the containers of a pod that a controller has created, as `prefix` and their names."""
        programs = {"springtide": [executable], "scheduler": scheduler}
        name, spec = pod["metadata"]["name"], pod["spec"]
        containers = [item | {"name": prefix + item["name"]} for item in spec["containers"]]
        for container in containers:
            self._run(name, spec, container, programs)
        for container in containers:
            if probe := container.get("readinessProbe"):
                self._wait(name, container, probe["httpGet"])

    def run_new_pods(self):
        """Roll out the chart's new Deployments, and run the pod of `helm test` to its end."""
        pods = {pod["metadata"]["name"]: pod for pod in self.get(f"{self.core}/pods")["items"]}
        for deployment in self.get(self.deployments)["items"]:
            name, count = deployment["metadata"]["name"], deployment["spec"]["replicas"]
            if count and name not in pods:
                self.start(name)
                status = dict.fromkeys(COUNTS, count) | {"observedGeneration": 1}
                self.patch(f"{self.deployments}/{name}/status", {"status": status})
        if (pod := pods.get("springtide-test")) and pod["status"]["phase"] == "Pending":
            self.run_command("springtide-test", pod["spec"])
            status = {"status": {"phase": "Succeeded"}}
            self.patch(f"{self.core}/pods/springtide-test/status", status)

    def stop(self, *names, sig=signal.SIGTERM):
        """Delete pods and return the exit code of each container."""
        pods = [self.plane.request("DELETE", f"{self.core}/pods/{name}") for name in names]
        containers = [container["name"] for pod in pods for container in pod["spec"]["containers"]]
        for container in containers:
            os.kill(self.plane.processes.process_id(container), sig)
        return {
            container: self.plane.processes.wait(container, timeout_s=TIMEOUT_S)
            for container in containers
        }

    def backend(self, service, port):
        """Return the local port behind a Service's port, or None if it selects no pod."""
        spec = service["spec"]
        (target,) = (entry["targetPort"] for entry in spec["ports"] if entry["port"] == port)
        selector = ",".join(map("=".join, spec["selector"].items()))
        for pod in self.get(f"{self.core}/pods?labelSelector={selector}")["items"]:
            named = _named_ports(pod["spec"]["containers"])
            return self.ports[pod["metadata"]["name"], named.get(target, target)]
        return None

    def resolve(self, address, port):
        """Return the local address behind a Service's, or None."""
        for service in self.get(f"{self.core}/services")["items"]:
            if service["spec"]["clusterIP"] == address and (local := self.backend(service, port)):
                return "127.0.0.1", local
        return None

    def run_command(self, pod, spec):
        """Run a pod's only container to its successful end, and return its log."""
        (container,) = spec["containers"]
        self._run(pod, spec, container, {"springtide": [EXECUTABLE]})
        code = self.plane.processes.wait(container["name"], timeout_s=TIMEOUT_S)
        log = self.plane.processes.log(container["name"]).read_text()
        assert code == 0, log
        return log

    def _run(self, pod, spec, container, programs):
        layout = self.plane.layout
        root = Path(tempfile.mkdtemp(dir=layout.folder))
        files = dict(self._files(spec, container))
        # An argument may also name the whole folder of a mount.
        folders = (f"(?<==){re.escape(str(Path(path).parent))}$" for path in files)
        paths = "|".join([*map(re.escape, files), *folders])
        ports = "|".join(map(str, _named_ports(spec["containers"]).values()))

        def localize(text):
            return re.sub(
                rf"(?<=[ =/])(?:0\.0\.0\.0|127\.0\.0\.1)?:({ports})\b",
                lambda match: f"127.0.0.1:{self.ports[pod, int(match[1])]}",
                re.sub(paths, rf"{root}\g<0>", text) if paths else text,
            )

        access = kubeconfig(
            root / "kubeconfig",
            layout.url,
            user={"token": self.token(spec["serviceAccountName"])},
            cluster={"certificate-authority": str(layout.file("ca.pem"))},
        )
        for path, text in files.items():
            if text is None:
                continue  # The program creates this directory.
            # kube-scheduler ignores KUBECONFIG.
            client = f"\nclientConnection: {{kubeconfig: {access}}}" * ("KubeScheduler" in text)
            target = Path(f"{root}{path}")
            target.parent.mkdir(exist_ok=True)
            target.write_text(localize(text) + client)
        fields = {"metadata.name": pod, "metadata.namespace": self.namespace}
        environ = {
            variable["name"]: variable.get("value")
            or fields[variable["valueFrom"]["fieldRef"]["fieldPath"]]
            for variable in container.get("env", ())
        }
        program, *arguments = container.get("command", ["springtide"]) + container.get("args", [])
        command = programs.get(program) or [
            layout.program(program),
            "--bind-address=127.0.0.1",
            f"--secure-port={self.ports[pod, 10259]}",
        ]
        self.plane.processes.start(
            container["name"],
            [*command, *map(localize, arguments)],
            environ={**environ, **self.variables, "KUBECONFIG": access},
        )

    def _files(self, spec, container):
        volumes = {volume["name"]: volume for volume in spec["volumes"]}
        for mount in container["volumeMounts"]:
            match volumes[mount["name"]]:
                case {"configMap": {"name": name}}:
                    data = self.get(f"{self.core}/configmaps/{name}")["data"]
                case {"secret": {"secretName": name}}:
                    encoded = self.get(f"{self.core}/secrets/{name}")["data"]
                    data = {key: base64.b64decode(value).decode() for key, value in encoded.items()}
                case {"name": "state"}:
                    yield mount["mountPath"], None
                    continue
                case _:
                    continue
            if "subPath" in mount:
                yield mount["mountPath"], data[mount["subPath"]]
            else:
                yield from ((f"{mount['mountPath']}/{key}", text) for key, text in data.items())

    def _wait(self, pod, container, probe):
        port = self.ports[pod, _named_ports([container]).get(probe["port"], probe["port"])]
        url = f"{probe['scheme'].lower()}://127.0.0.1:{port}{probe['path']}"
        with httpx2.Client(verify=False, trust_env=False) as client:

            def passes():
                with suppress(httpx2.TransportError):
                    return client.get(url).is_success

            self.plane.processes.wait_until(
                passes, url, name=container["name"], timeout_s=TIMEOUT_S
            )


def _named_ports(containers):
    ports = (port for container in containers for port in container.get("ports", ()))
    return {port["name"]: port["containerPort"] for port in ports}


@contextmanager
def egress_proxy(loop, resolve):
    """Yield a flag with which the API server connects to `resolve(address, port)` in the cluster."""

    async def tunnel(reader, writer):
        with suppress(OSError, EOFError, asyncio.CancelledError):
            request = await reader.readuntil(b"\r\n\r\n")
            address, port = request.split()[1].decode().split(":")
            if target := resolve(address, int(port)):
                writer.write(b"HTTP/1.1 200 OK\r\n\r\n")
                await relay(reader, writer, host=target[0], port=target[1])
        writer.transport.abort()

    with tempfile.TemporaryDirectory() as folder:
        socket, config = f"{folder}/proxy", Path(folder, "egress.json")
        server = loop.run(asyncio.start_unix_server(tunnel, socket))
        connection = {"proxyProtocol": "HTTPConnect", "transport": {"uds": {"udsName": socket}}}
        egress = {
            "apiVersion": "apiserver.k8s.io/v1beta1",
            "kind": "EgressSelectorConfiguration",
            "egressSelections": [{"name": "cluster", "connection": connection}],
        }
        config.write_text(json.dumps(egress))
        try:
            yield f"--egress-selector-config-file={config}"
        finally:
            loop.loop.call_soon_threadsafe(server.close)


def create_namespace(plane, pod_security="restricted"):
    labels = {"pod-security.kubernetes.io/enforce": pod_security}
    plane.create("/api/v1/namespaces", {"metadata": {"name": NAMESPACE, "labels": labels}})


@contextmanager
def helm_cluster(planes, pod_security="restricted", *, namespace=NAMESPACE, has_controllers=False):
    cluster = HelmCluster(namespace)
    with BackgroundLoop() as loop, egress_proxy(loop, cluster.resolve) as flag:
        cluster.plane = planes(
            PlaneOptions(api_flags=[flag, "--allow-privileged"], has_controllers=has_controllers)
        )
        create_namespace(cluster.plane, pod_security)
        yield cluster


def doctor(plane, user="admin"):
    """Return the findings of `springtide doctor`."""
    command = [EXECUTABLE, "doctor", "-o", "json", "--kubeconfig", plane.kubeconfig(user)]
    result = subprocess.run(command, capture_output=True, text=True, check=False)
    assert result.stdout, result.stderr
    findings = json.loads(result.stdout)["findings"]
    assert result.returncode == bool(findings)
    return findings
