"""Gives each manifest of a workload the content that applying it leaves in the cluster."""

from collections.abc import Callable, Mapping

import msgspec

from springtide.model.problem import InputProblem
from springtide.wire.k8s.admission_input import Applying, WorkloadPatch
from springtide.wire.k8s.controllers.appliers import Update
from springtide.wire.k8s.controllers.apply import merge_patch
from springtide.wire.k8s.decode_cache import decode_typed, decode_untyped


class AppliedObjects:
    """Replaces the manifests in `json`, which has each workload's by name and whether it is one.

    It adds to the `rejections` and `problems`. By label, it records the `patches` for a dry run, the
    number of `readings` if the applier is unknown, and what kubectl has applied `last`.
    """

    def __init__(
        self,
        applying: Applying,
        json: dict[tuple[str, bool], Callable[[], msgspec.Raw]],
        rejections: dict[str, str],
        problems: list[InputProblem],
    ) -> None:
        self._applying, self._json = applying, json
        self._rejections, self._problems = rejections, problems
        self.patches: dict[str, WorkloadPatch] = {}
        self.readings: dict[str, int] = {}
        self.last: dict[str, object] = {}

    def decoded[T](self, name: str, label: str, manifest: T) -> T:
        """Return a manifest as it is applied. Raises MalformedObjectError."""
        if (name, False) not in self._json and label not in self._applying.returned:
            return manifest
        raw = self.json(name, label, self._json[name, True]())
        self._json[name, True] = lambda: raw
        return decode_typed(raw, msgspec.json.Decoder(type(manifest)))

    def json(self, name: str, label: str, manifest: msgspec.Raw) -> msgspec.Raw:
        """Return the JSON of a manifest as it is applied. Raises MalformedObjectError."""
        value = decode_untyped(manifest)
        if stored := self._json.get((name, False)):
            value = self._updated(label, Update(decode_untyped(stored()), value))
        if (returned := self._applying.returned.get(label)) and not self._applying.reading:
            accepted = decode_untyped(returned)
            marks = {key: accepted["metadata"].get(key) or {} for key in ("labels", "annotations")}
            value |= {"metadata": value["metadata"] | marks, "spec": accepted.get("spec")}
            self._rejections.pop(label, None)
        return msgspec.Raw(msgspec.json.encode(value))

    def _updated(self, label: str, update: Update) -> Mapping[str, object]:
        readings = update.readings()
        applied = readings[min(self._applying.reading, len(readings) - 1)]
        self.last[label] = applied.last
        if readings[1:]:
            self.readings[label] = len(readings)
        patch = (
            b""
            if applied.manager
            else msgspec.json.encode(merge_patch(update.stored, applied.value))
        )
        self.patches[label] = WorkloadPatch(applied.manager, patch, update.is_by_helm)
        if applied.rejection:
            self._rejections[label] = applied.rejection
        if applied.conflict:
            field, owner = applied.conflict
            message = (
                f"{owner} has set another value, so {applied.manager} needs --force-conflicts to "
                "apply this. Leave the field out, or give it the stored value."
            )
            self._problems.append(
                InputProblem(
                    source="", object=label, field=field, message=message, is_blocking=True
                )
            )
        return applied.value
