"""The Job that a CronJob creates for one run, and what makes the CronJob itself invalid."""

import re
from typing import Final

import msgspec

from springtide.wire.k8s.controllers.fields import Field
from springtide.wire.k8s.cron_schedule import schedule_error

TEMPLATE: Final = "spec.jobTemplate"
NAME_CHARS_MAX: Final = 52
"""The name of each Job adds 11 characters, and becomes a label."""
_INTERVAL: Final = re.compile(r"@every \S+")
_POLICIES: Final = ("Allow", "Forbid", "Replace")


def next_job(cron_job: Field) -> bytes:
    """Return the JSON of that Job, under the CronJob's name. Raises MalformedObjectError."""
    template = cron_job[TEMPLATE]
    names = {key: cron_job["metadata"][key].text() for key in ("name", "namespace")}
    spec = template["spec"].mapping()
    if cron_job["spec.suspend"].typed(bool, default=False):
        spec = spec | {"suspend": True}
    return msgspec.json.encode({"metadata": template["metadata"].mapping() | names, "spec": spec})


def rejection(cron_job: Field, stored: Field) -> str:
    """Return why the API server would reject a CronJob, or ''. Raises MalformedObjectError."""
    schedule, policy = cron_job["spec.schedule"].text(), cron_job["spec.concurrencyPolicy"].text()
    if len(cron_job["metadata.name"].text()) > NAME_CHARS_MAX:
        return (
            f"metadata.name: a CronJob's name has at most {NAME_CHARS_MAX} characters; shorten it"
        )
    if schedule.startswith(("TZ=", "CRON_TZ=")):
        if "TZ=" not in stored["spec.schedule"].text():
            return "spec.schedule: it cannot have a time zone; use spec.timeZone"
        schedule = schedule.partition(" ")[2].strip()
    if not _INTERVAL.fullmatch(schedule) and (error := schedule_error(schedule)):
        return f"spec.schedule: {error}"
    if policy not in {"", *_POLICIES}:
        return f"spec.concurrencyPolicy: {policy!r} is not supported; use {' or '.join(_POLICIES)}"
    return ""
