"""Implementation of `springtide replicas inject`."""

import sys
import textwrap
from collections.abc import Mapping, Sequence
from typing import Any, Final

from msgspec.structs import replace

from springtide.base.labels import is_subdomain
from springtide.cli.exit_codes import USAGE, CommandError
from springtide.cli.output import formats
from springtide.cli.output.stderr import write_error
from springtide.cli.output.terminal import standard_output
from springtide.cli.replicas.manifest_run import refuse_hpa_flags, report, shared_options
from springtide.edge import files
from springtide.replicas.apps.inject.inject import inject
from springtide.replicas.apps.inject.next_steps import NextStep
from springtide.replicas.apps.inject.request import InjectRequest
from springtide.replicas.apps.inject.scaling_options import NO_FILE
from springtide.replicas.apps.manifests import LintFinding, ManifestOutput
from springtide.replicas.apps.manifests.finding import LintRule
from springtide.replicas.wire.workloads import Manifest, SourcedObject, read_manifests

_WINDOW: Final = "--scale-down-window"
_COLUMNS: Final = 80
_INDENT: Final = "   "
_NEVER_FORCED: Final = (LintRule.REPLICAS, LintRule.ACCOUNT)
"""Whoever passes --force for another error must not lose pods, or give the server a right."""


def run(flags: Mapping[str, Any], given: Sequence[str]) -> None:
    """Print all objects, or none if there is an error."""
    for flag in ("namespace", "service_account"):
        if flags[flag] and not is_subdomain(flags[flag]):
            message = (
                f"{flags[flag]!r} is not a valid name; use lowercase letters, digits and hyphens."
            )
            raise CommandError(f"--{flag.replace('_', '-')}: {message}", USAGE)
    patches, patch_warnings = _read_patches(flags["patch_file"])
    request = InjectRequest(
        image=flags["image"],
        drain_s=flags["drain_timeout"],
        workload=flags["workload"],
        server=flags["server"] or "",
        metrics_urls=flags["metrics_url"],
        gauges=flags["gauge"],
        drain_url=flags["drain_url"],
        config=_read_configuration(flags),
        options=shared_options(flags),
        writes_cost=not flags["no_deletion_cost"],
        has_proxy=flags["proxy"],
        patches=tuple(patches),
        target_load=flags["target_load"],
        replicas_min=flags["min"],
        replicas_max=flags["max"],
        down_window_s=flags["scale_down_window"] if _WINDOW in given else None,
    )
    if request.leader_scales:
        refuse_hpa_flags(flag for flag in given if flag != _WINDOW)
    manifests, warnings = read_manifests(files.read(flags["paths"], sys.stdin.buffer))
    result = inject(manifests, request)
    _report(result.findings, (*warnings, *patch_warnings, *result.warnings), force=flags["force"])
    standard_output().write(formats.as_documents(result.documents, flags["output"]))
    mode = "full" if request.config else "light"
    write_error(f"Added the sidecar to {result.workload}, in the {mode} mode.")
    for note in result.notes:
        write_error(_wrap(note) if result.steps else note)
    if result.steps:
        write_error("\nOnce this is applied:")
    for number, step in enumerate(result.steps, start=1):
        _write_step(step, f"{number}. ")


def _report(findings: Sequence[LintFinding], warnings: Sequence[str], *, force: bool) -> None:
    if force:
        findings = [f if f.rule in _NEVER_FORCED else replace(f, is_fault=False) for f in findings]
    can_force = not any(f.is_fault and f.rule in _NEVER_FORCED for f in findings)
    alternative = ", or pass --force" if can_force else ""
    report(warnings, findings, ManifestOutput.NOTHING, alternative=alternative)


def _write_step(step: NextStep, prefix: str) -> None:
    """Wrap the text. Each command stays on one line, so that it can be pasted."""
    write_error(_wrap(f"{prefix}{step.text}", indent=_INDENT))
    for line in step.lines:
        write_error(f"{_INDENT}{line}")
    if step.alternative:
        _write_step(step.alternative, _INDENT)


def _wrap(text: str, *, indent: str = "") -> str:
    return textwrap.fill(
        text, _COLUMNS, subsequent_indent=indent, break_long_words=False, break_on_hyphens=False
    )


def _read_patches(path: str) -> tuple[list[Manifest], list[str]]:
    if not path:
        return [], []
    patches, warnings = read_manifests(files.read([path], sys.stdin.buffer))
    if not patches:
        raise CommandError(
            f"--patch-file: {path} has no patch; add one, or omit the option.", USAGE
        )
    return patches, warnings


def _read_configuration(flags: Mapping[str, Any]) -> Manifest | None:
    if not flags["config"]:
        return NO_FILE if flags["target_load"] else None
    origin, value = files.read_one_document(flags["config"], sys.stdin.buffer)
    if not isinstance(value, dict):
        raise origin.error((), "expected a ReplicasConfiguration, but the document is not a map.")
    return SourcedObject(value, origin)
