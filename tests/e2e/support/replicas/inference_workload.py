"""The workload of `examples/inference` in a full-stack test, with shorter periods."""

import json
import re
from collections.abc import Collection, Sequence
from pathlib import Path
from typing import Final
from urllib.parse import quote

from springtide.wire import yaml
from tests.e2e.support.commands import Object
from tests.e2e.support.objects import PODS
from tests.e2e.support.replicas.stack_manifests import (
    configuration,
    pod_configuration,
    relabel_configs,
)
from tests.e2e.support.replicas.stack_workload import StackWorkload
from tests.support.fakes.inference_server import InferenceServer

EXAMPLE: Final = Path(__file__).parents[4] / "examples" / "inference"
REFERENCE: Final = EXAMPLE.parents[1] / "docs/reference/replicas-servers.md"
PORT: Final = 8000
SLOTS: Final = 8


def read_example(name: str) -> Object:
    text = (EXAMPLE / name).read_text().replace("namespace: inference", "namespace: default")
    (document,) = yaml.load_documents(text.encode(), name)
    return document.value


def reference_block(position: int) -> Object:
    """Return the only item of one of the reference's YAML blocks."""
    text = re.findall(r"```yaml\n(.*?)```", REFERENCE.read_text(), re.DOTALL)[position]
    (document,) = yaml.load_documents(text.encode(), REFERENCE.name)
    return document.value[0]


class InferenceWorkload(StackWorkload):
    """The first pod has its model at once; the test loads those of the others."""

    multiprocess_pods: Collection[str] = ("llm-0", "llm-2")

    def server(self, pod: str) -> InferenceServer:
        return self.application(pod)

    def endpoints(self) -> dict[str, tuple[str, int]]:
        """Return the addresses of the pods that the example's Service selects."""
        labels = read_example("service.yaml")["spec"]["selector"]
        selector = quote(",".join(f"{key}={value}" for key, value in labels.items()))
        pods = self.stack.plane.request("GET", f"{PODS}?labelSelector={selector}")["items"]
        return {pod["metadata"]["name"]: (pod["status"]["podIP"], PORT) for pod in pods}

    def valid_inputs(self) -> list[str]:
        """Return the policies whose value allows a scale-down."""
        inputs = self.leader()[1].get("inputs", [])
        return [
            entry["policy"] for entry in inputs if "value" in entry and not entry.get("downUnknown")
        ]

    def scrape_configs(self) -> Sequence[Object]:
        """The generated PodMonitor, and the guide's endpoint for other metrics of the server."""
        sidecar, _ = super().scrape_configs()
        address = {
            "source_labels": ["__address__"],
            "target_label": "__address__",
            "regex": "(.*):.*",
            "replacement": f"$1:{PORT}",
        }
        rules = [*relabel_configs(reference_block(0)), address]
        return sidecar, {**sidecar, "job_name": "vllm", "relabel_configs": rules}

    def _configuration(self) -> Object:
        document, quick = (
            read_example("llm.yaml"),
            configuration(self.identity, self.stack.prometheus),
        )
        document |= {key: quick[key] for key in ("metrics", "prometheus", "scaleUp")}
        document["controller"]["initWait"] = "1s"
        document["schedule"]["period"] = "1s"
        document["application"]["requests"]["quietTime"] = "500ms"
        document["scaleDown"]["window"] = "2s"
        document["policies"]["custom"][0]["thresholds"] = {"up": SLOTS, "down": SLOTS - 2}
        document["policies"]["custom"].append(reference_block(1))
        return document

    def _workload(self, replicas: int) -> Object:
        manifest = read_example("statefulset.yaml")
        manifest["spec"]["replicas"] = replicas
        del manifest["spec"]["template"]["spec"]["containers"][1]["resources"]
        return manifest

    def _configure(self, pod: str, address: str, kubeconfig: str) -> Path:
        application = json.dumps(self._document["application"]).replace("127.0.0.1", address)
        document = pod_configuration(self._document, address, kubeconfig)
        path = self.stack.folder / f"{pod}.json"
        path.write_text(json.dumps(document | {"application": json.loads(application)}))
        return path

    def _application(self, pod: str, address: str) -> InferenceServer:
        server = InferenceServer(
            address, PORT, slots=SLOTS, is_multiprocess=pod in self.multiprocess_pods
        )
        if pod.endswith("-0"):
            server.load()
        return server
