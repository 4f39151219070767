"""The Job that a CronJob creates for one run."""

from typing import Final

import msgspec

from springtide.wire.k8s.controllers.fields import Field

TEMPLATE: Final = "spec.jobTemplate"


def next_job(cron_job: Field) -> bytes:
    """Return the JSON of that Job, under the CronJob's name. Raises MalformedObjectError."""
    template = cron_job[TEMPLATE]
    names = {key: cron_job["metadata"][key].text() for key in ("name", "namespace")}
    spec = template["spec"].mapping()
    if cron_job["spec.suspend"].typed(bool, default=False):
        spec = spec | {"suspend": True}
    return msgspec.json.encode({"metadata": template["metadata"].mapping() | names, "spec": spec})
