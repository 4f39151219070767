"""Implementation of `springtide replicas manifest`."""

import re
import sys
from collections.abc import Iterable, Mapping, Sequence
from typing import Any, Final, Literal

import msgspec

from springtide.base.labels import label_key_errors, label_value_errors
from springtide.base.selectors import MalformedSelectorError, parse_selector
from springtide.cli.exit_codes import USAGE, CommandError
from springtide.cli.output import formats
from springtide.cli.output.stderr import write_error
from springtide.cli.output.terminal import standard_output
from springtide.edge import files
from springtide.replicas.apps.manifests import (
    LintFinding,
    ManifestOptions,
    ManifestOutput,
    ScaleDownBehavior,
    ToleranceFallback,
    build_patch,
    compose,
    find_workload,
    lint,
    resolve_options,
    validate_settings,
)
from springtide.replicas.apps.manifests.options import Document, KubernetesVersion
from springtide.replicas.model.settings import ReplicaSettings
from springtide.replicas.wire.config import lint as replica_lint
from springtide.replicas.wire.config.durations import parse_ms
from springtide.replicas.wire.config.entries import ReplicasDocument
from springtide.replicas.wire.config.replicas import read_document, read_replicas
from springtide.replicas.wire.workloads import read_scaling_objects
from springtide.wire import yaml
from springtide.wire.config.profile_encoder import UnrepresentableError, selector_object
from springtide.wire.origin import Origin
from springtide.wire.source import InputSource

PATCHES: Final = "patch"
_VERSION: Final = re.compile(r"v?1\.(?P<minor>\d{1,4})(?:[.+-].*)?")
_PEM: Final = b"-----BEGIN CERTIFICATE-----"


class ManifestInput(msgspec.Struct, frozen=True, kw_only=True):
    document: ReplicasDocument
    settings: ReplicaSettings
    origin: Origin
    grace_s_min: int
    warnings: tuple[replica_lint.ConfigLintWarning, ...]


def run(wanted: Mapping[str, Any]) -> None:
    """Write the requested output, and print findings to standard error."""
    given = _configuration(wanted["config"])
    settings, origin = given.settings, given.origin
    named = [wanted[each] for each in ("workload", "hpa") if wanted[each]]
    scaled = read_scaling_objects(files.read(list(dict.fromkeys(named)), sys.stdin.buffer))
    target = find_workload(scaled, settings, wanted["namespace"]) if wanted["workload"] else None
    choices = resolve_options(_choices(wanted, given), settings, target)
    validate_settings(settings, choices, origin=origin)
    _print_warnings(given)
    found = lint(scaled, settings, choices, target=target, origin=origin)
    _report_findings(found, _output_kind(wanted))
    if not wanted["check"]:
        _write(settings, choices, wanted)


def _output_kind(options: Mapping[str, Any]) -> ManifestOutput:
    if options["check"]:
        return ManifestOutput.NOTHING
    return ManifestOutput.PATCH if options["patch"] else ManifestOutput.OBJECTS


def _configuration(path: str) -> ManifestInput:
    (source,) = _read_one(path)
    found = yaml.load_documents(source.data, source.name)
    if len(found) != 1:
        raise CommandError(f"{path} contains {len(found)} documents; expected exactly one.", USAGE)
    origin = Origin(source=source.name, document=found[0])
    document = read_document(found[0].value, origin=origin)
    settings = read_replicas(found[0].value, origin=origin)
    grace = document.controller.stop_grace or "0s"
    grace_ms = parse_ms(grace, origin, ("controller", "stopGrace"))
    return ManifestInput(
        document=document,
        settings=settings,
        origin=origin,
        grace_s_min=-(-grace_ms // 1000),
        warnings=replica_lint.lint(document, origin=origin),
    )


def _read_one(path: str) -> Sequence[InputSource]:
    found = files.read((path,), sys.stdin.buffer)
    if len(found) != 1:
        raise CommandError(f"{path} contains {len(found)} files; pass a single file.", USAGE)
    return found


def _choices(options: Mapping[str, Any], given: ManifestInput) -> ManifestOptions:
    fallback = options["tolerance_fallback"]
    store, process = given.document.store, given.document.process
    cluster = None if store is None else store.kubernetes
    is_elsewhere = store is not None and cluster is None
    application = given.document.application
    port = "" if options["prestop_port"] else process.metrics_bind_address.rpartition(":")[2]
    return ManifestOptions(
        namespace=options["namespace"],
        selector=_selector(options["selector"], "--selector"),
        met_by=_selector("" if cluster is None else cluster.selector, "store.kubernetes.selector"),
        in_cluster=given.settings.is_coordinated or not is_elsewhere,
        uses_etcd=is_elsewhere,
        reaches=store is None or process.prestop_on_metrics or bool(options["prestop_port"]),
        service_account=options["service_account"],
        container=options["container"],
        is_sidecar=bool(application.ready or application.stateful or application.events),
        app_containers=tuple(dict.fromkeys(options["app_container"])),
        prestop_number=int(port) if port.isdecimal() else 0,
        uses_custom_metrics=options["metrics_api"] == "custom",
        ordinals_start=options["ordinals_start"],
        kubernetes=_version(options["kubernetes_version"]),
        fallback=None if fallback is None else ToleranceFallback(fallback),
        floor=options["floor"],
        scale_down=ScaleDownBehavior(
            is_allowed=options["allow_scale_down"],
            window_s=options["scale_down_window"],
            pods=options["scale_down_pods"],
            period_s=options["scale_down_period"],
        ),
        metrics_port=options["metrics_port"],
        prestop_port=options["prestop_port"],
        stop_s=options["stop_time"],
        grace_s_min=given.grace_s_min,
        monitor_labels=dict(map(_label, options["monitor_label"])),
        ca_bundle=_read_ca_bundle(options["ca_bundle"]),
    )


def _selector(text: str, name: str) -> Document:
    if not text:
        return {}
    try:
        return selector_object(parse_selector(text))
    except (MalformedSelectorError, UnrepresentableError) as error:
        raise CommandError(f"{name}: {error}", USAGE) from error


def _version(text: str) -> KubernetesVersion:
    matched = _VERSION.fullmatch(text)
    if matched is None:
        raise CommandError(
            f"--kubernetes-version: {text!r} is not a version; use the form 1.35 (see `kubectl "
            "version`).",
            USAGE,
        )
    return 1, int(matched["minor"])


def _label(text: str) -> tuple[str, str]:
    key, equals, value = text.partition("=")
    found = (
        (*label_key_errors(key), *label_value_errors(value)) if equals else ("expected KEY=VALUE",)
    )
    if found:
        raise CommandError(f"--monitor-label: {text!r} is not a valid label: {found[0]}.", USAGE)
    return key, value


def _read_ca_bundle(path: str) -> bytes:
    if not path:
        return b""
    (source,) = _read_one(path)
    if _PEM not in source.data:
        raise CommandError(
            f"{path} contains no certificate; pass the CA bundle in PEM format.", USAGE
        )
    return source.data


def _print_warnings(given: ManifestInput) -> None:
    for each in given.warnings:
        write_error(f"Warning: {given.origin.source}: {each.field}: {each.words}")


def _report_findings(found: Iterable[LintFinding], printed: ManifestOutput) -> None:
    """Print the findings, and fail if any of them blocks the output."""
    errors = 0
    for each in found:
        is_error = each.stops(printed)
        errors += is_error
        write_error(f"{'Error' if is_error else 'Warning'}: {each}")
    if errors:
        what = "the error" if errors == 1 else f"the {errors} errors"
        raise CommandError(f"Validation failed; fix {what} above.", USAGE)


def _write(settings: ReplicaSettings, choices: ManifestOptions, options: Mapping[str, Any]) -> None:
    output: Literal["yaml", "json"] = options["output"]
    if options["patch"]:
        standard_output().write(formats.as_documents((build_patch(settings, choices),), output))
        return
    documents = compose(settings, choices, without=options["without"])
    folder = options["output_dir"]
    if not folder:
        standard_output().write(formats.as_documents(documents, output))
        return
    # kubectl does not recurse by default, so it will not apply the patch as an object.
    _write_files(f"{folder}/{PATCHES}", (build_patch(settings, choices),), output)
    _write_files(folder, documents, output)
    write_error(f"Wrote {len(documents)} objects and a patch to {folder}.")


def _write_files(
    folder: str, documents: Iterable[Document], output: Literal["yaml", "json"]
) -> None:
    files.make_folder(folder)
    for each in documents:
        text = formats.as_documents((each,), output)
        files.write(f"{folder}/{each['kind'].lower()}.{output}", f"{text}\n".encode())
