"""Print the JSON Schema of a command's report or the OpenAPI document of a server.

Usage: `python tools/schema.py NAME`. `make schema` writes all of them to docs/schema, and
tools/tidy.py checks that they are current.
"""

import json
import re
import sys
from collections.abc import Callable
from typing import Any, Final

import msgspec

from springtide.apps.bench.report import BenchReport
from springtide.apps.consolidate.report import ConsolidationReport
from springtide.apps.extender import endpoints as extender
from springtide.apps.gang.report import GangPlanReport, GangSimulationReport
from springtide.apps.headroom import HeadroomReport
from springtide.apps.plan.report import API_VERSION, PlanReport
from springtide.apps.profiles.report import ProfilesReport
from springtide.apps.replay import ReplayReport
from springtide.apps.simulation import endpoints as simulation
from springtide.apps.usage.report import UsageReport
from springtide.apps.why.report import WhyReport
from springtide.apps.why.wait.report import JobChange

DIALECT: Final = "https://json-schema.org/draft/2020-12/schema"
REPORTS: Final[dict[str, type[msgspec.Struct]]] = {
    "plan": PlanReport,
    "consolidate": ConsolidationReport,
    "why": WhyReport,
    "why-wait": JobChange,
    "headroom": HeadroomReport,
    "usage": UsageReport,
    "bench": BenchReport,
    "gang-plan": GangPlanReport,
    "gang-simulate": GangSimulationReport,
    "replay": ReplayReport,
    "profile": ProfilesReport,
}
APIS: Final[dict[str, Callable[[], dict[str, object]]]] = {
    "extender": extender.openapi,
    "simulation": simulation.openapi,
}
"""OpenAPI generator by server."""
COMMAND_NAMES: Final = {
    "bench": "bench openb",
    "profile": "profile check",
    "why-wait": "why --wait",
}
"""Commands whose name differs from that of their report."""


def schema(command: str) -> dict[str, object]:
    """Return a report's schema with sorted definitions."""
    command_line = COMMAND_NAMES.get(command, command.replace("-", " "))
    generated = msgspec.json.schema(REPORTS[command])
    definitions = {name: generated["$defs"][name] for name in sorted(generated["$defs"])}
    for definition in definitions.values():
        _use_json_names(definition)
    return {
        "$schema": DIALECT,
        "title": f"{command.title()} of {API_VERSION}: output of `springtide {command_line} -o json`",
        "$ref": generated["$ref"],
        "$defs": definitions,
    }


def _use_json_names(definition: dict[str, Any]) -> None:
    """Spell the fields in a description as the JSON does, not as the record's docstring."""
    names = {name.replace("_", "").lower(): name for name in definition.get("properties", ())}
    names |= {value.lower(): value for value in definition.get("enum", ())}
    if "description" in definition:
        definition["description"] = re.sub(
            r"(?<=`)\w+(?=`)",
            lambda word: names.get(word[0].replace("_", "").lower(), word[0]),
            definition["description"],
        )


if __name__ == "__main__":
    name = sys.argv[1]
    document = APIS[name]() if name in APIS else schema(name)
    print(json.dumps(document, indent=2, ensure_ascii=False))
