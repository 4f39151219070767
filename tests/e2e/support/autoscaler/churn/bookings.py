"""Generates the phases with Kueue's jobs, a buffer and a group whose provider fails."""

import re
from functools import cache
from pathlib import Path
from random import Random

import yaml

from tests.e2e.support.autoscaler.churn.workload import (
    BOOKING_LABEL,
    GPU,
    NAMESPACE,
    SIZES,
    UNITS,
    Phase,
    deployment,
    generate,
    pod_spec,
)
from tests.support.builders import capacity
from tests.support.builders.kueue import GROUP, kueue_object, queue
from tools.verification.api import Object, new_object

QUEUE_LABEL = f"{GROUP}/queue-name"
STEERED, UNSTEERED, GUIDED = "steered", "unsteered", "guided"
"""Queues and their checks. The first passes a booking's label on, and the last is the guide's."""
GUIDE = Path(__file__).parents[5] / "docs" / "guides" / "provisioning-requests.md"
ENDLESS_LABEL = "example.com/endless"
"""A job that ended by itself would make room for one that has lost its own."""


def generate_with_bookings(seed: int, only_queue: str = "") -> list[Phase]:
    """Return the phases of `generate`, and the others before its last."""
    *phases, end = generate(seed)
    rng = Random(f"bookings-{seed}")
    queues = rng.choice(([STEERED], [UNSTEERED], [STEERED, UNSTEERED]))
    if only_queue:
        queues = [only_queue]

    def jobs(prefix: str, sizes: list[int]) -> tuple[Object, ...]:
        return tuple(
            queued_job(f"{prefix}-{index}", rng.choice(queues), rng.randint(1, UNITS // size), size)
            for index, size in enumerate(rng.sample(sizes, len(sizes)))
        )

    small = [deployment(f"small-{index}", 1, pod_spec("gpu", 1)) for index in range(3)]
    service = deployment("outage-cpu", 2, pod_spec("cpu", 5))
    outage = (*jobs("outage", [UNITS, rng.choice(SIZES)]), service)
    return [
        *phases,
        Phase("book", 0, objects=jobs("book", [1, UNITS, *rng.sample(SIZES, 2)])),
        Phase("outage", 0, objects=outage, failing_group="gpu-a"),
        Phase("buffer", 0, objects=buffer(UNITS)),
        *(Phase(f"use-{index}", 0, objects=(item,)) for index, item in enumerate(small)),
        end,
    ]


def queued_job(name: str, queue_name: str, count: int, size: int) -> Object:
    pod = pod_spec("gpu", size) | {"restartPolicy": "Never"}
    template = {"metadata": {"labels": {ENDLESS_LABEL: "true"}}, "spec": pod}
    spec = {"parallelism": count, "completions": count, "suspend": True, "template": template}
    return new_object("Job", name, NAMESPACE, labels={QUEUE_LABEL: queue_name}, spec=spec)


def buffer(size: int) -> tuple[Object, Object]:
    """Return the template of one pod, and a buffer for it."""
    template = capacity.pod_template({}) | {"template": {"spec": pod_spec("gpu", size)}}
    return template, capacity.buffer(replicas=1)


@cache
def guide_objects() -> list[Object]:
    """Return Kueue's objects as the guide recommends them, the ProvisioningRequestConfig first."""
    blocks = re.findall(r"```yaml\n(.*?)```", GUIDE.read_text(), re.DOTALL)
    return list(yaml.safe_load_all(next(text for text in blocks if "ClusterQueue" in text)))


def kueue_objects() -> list[Object]:
    objects = [kueue_object("ResourceFlavor", "any")]
    for name in (STEERED, UNSTEERED, GUIDED):
        config = {"provisioningClassName": "atomic-scale-up.springtide.io"}
        if name == GUIDED:
            config = guide_objects()[0]["spec"]
        elif name == STEERED:
            selector = {"key": BOOKING_LABEL, "valueFromProvisioningClassDetail": BOOKING_LABEL}
            config["podSetUpdates"] = {"nodeSelector": [selector]}
        check = {
            "controllerName": f"{GROUP}/provisioning-request",
            "parameters": {"apiGroup": GROUP, "kind": "ProvisioningRequestConfig", "name": name},
        }
        resources = [{"name": resource, "nominalQuota": 1000} for resource in ("cpu", GPU)]
        flavors = [{"name": "any", "resources": resources}]
        cluster_queue, local_queue = queue(
            name,
            {},
            resourceGroups=[{"coveredResources": ["cpu", GPU], "flavors": flavors}],
            admissionChecksStrategy={"admissionChecks": [{"name": name}]},
        )
        local_queue["metadata"]["namespace"] = NAMESPACE
        objects += [
            kueue_object("ProvisioningRequestConfig", name, config),
            kueue_object("AdmissionCheck", name, check),
            cluster_queue,
            local_queue,
        ]
    return objects
