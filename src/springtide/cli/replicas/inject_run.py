"""Implementation of `springtide replicas inject`."""

import sys
from collections.abc import Mapping
from typing import Any

from msgspec.structs import replace

from springtide.base.labels import is_subdomain
from springtide.cli.exit_codes import USAGE, CommandError
from springtide.cli.output import formats
from springtide.cli.output.stderr import write_error
from springtide.cli.output.terminal import standard_output
from springtide.cli.replicas.manifest_run import report, shared_options
from springtide.edge import files
from springtide.replicas.apps.inject.inject import inject
from springtide.replicas.apps.inject.request import InjectRequest
from springtide.replicas.apps.manifests import ManifestOutput
from springtide.replicas.wire.workloads import Manifest, SourcedObject, read_manifests


def run(flags: Mapping[str, Any]) -> None:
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
        config=_read_configuration(flags["config"]) if flags["config"] else None,
        options=shared_options(flags),
        writes_cost=not flags["no_deletion_cost"],
        has_proxy=flags["proxy"],
        patches=tuple(patches),
    )
    manifests, warnings = read_manifests(files.read(flags["paths"], sys.stdin.buffer))
    result = inject(manifests, request)
    findings = [replace(f, is_fault=False) if flags["force"] else f for f in result.findings]
    warnings += (*patch_warnings, *result.warnings)
    report(warnings, findings, ManifestOutput.NOTHING, alternative=", or pass --force")
    standard_output().write(formats.as_documents(result.documents, flags["output"]))
    mode = "full" if request.config else "light"
    write_error(f"Added the sidecar to {result.workload}, in the {mode} mode.")
    for note in result.notes:
        write_error(note)


def _read_patches(path: str) -> tuple[list[Manifest], list[str]]:
    if not path:
        return [], []
    patches, warnings = read_manifests(files.read([path], sys.stdin.buffer))
    if not patches:
        raise CommandError(
            f"--patch-file: {path} has no patch; add one, or omit the option.", USAGE
        )
    return patches, warnings


def _read_configuration(path: str) -> Manifest:
    origin, value = files.read_one_document(path, sys.stdin.buffer)
    if not isinstance(value, dict):
        raise origin.error((), "expected a ReplicasConfiguration, but the document is not a map.")
    return SourcedObject(value, origin)
