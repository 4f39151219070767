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
from springtide.replicas.wire.config import lint as config_lint
from springtide.replicas.wire.config.durations import parse_ms
from springtide.replicas.wire.config.entries import ReplicasDocument
from springtide.replicas.wire.config.replicas import read_document, read_replicas
from springtide.replicas.wire.workloads import read_scaling_objects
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
    warnings: tuple[config_lint.ConfigLintWarning, ...]


def run(flags: Mapping[str, Any]) -> None:
    """Write the requested output, and print findings to standard error."""
    config = _configuration(flags["config"])
    settings, origin = config.settings, config.origin
    paths = [flags[flag] for flag in ("workload", "hpa") if flags[flag]]
    objects = read_scaling_objects(files.read(list(dict.fromkeys(paths)), sys.stdin.buffer))
    target = find_workload(objects, settings, flags["namespace"]) if flags["workload"] else None
    options = resolve_options(_manifest_options(flags, config), settings, target)
    validate_settings(settings, options, origin=origin)
    _print_warnings(config)
    if not flags["patch"]:
        _warn_of_takeover(options, flags["without"])
    findings = lint(objects, settings, options, target=target, origin=origin)
    _report_findings(findings, _output_kind(flags))
    if not flags["check"]:
        _write(settings, options, flags)


def _output_kind(flags: Mapping[str, Any]) -> ManifestOutput:
    if flags["check"]:
        return ManifestOutput.NOTHING
    return ManifestOutput.PATCH if flags["patch"] else ManifestOutput.OBJECTS


def _configuration(path: str) -> ManifestInput:
    origin, value = files.read_one_document(path, sys.stdin.buffer)
    document = read_document(value, origin=origin)
    settings = read_replicas(value, origin=origin)
    grace = document.controller.stop_grace or "0s"
    grace_ms = parse_ms(grace, origin, ("controller", "stopGrace"))
    return ManifestInput(
        document=document,
        settings=settings,
        origin=origin,
        grace_s_min=-(-grace_ms // 1000),
        warnings=config_lint.lint(document, origin=origin),
    )


def _read_one(path: str) -> Sequence[InputSource]:
    sources = files.read((path,), sys.stdin.buffer)
    if len(sources) != 1:
        raise CommandError(f"{path} contains {len(sources)} files; pass a single file.", USAGE)
    return sources


def _manifest_options(flags: Mapping[str, Any], config: ManifestInput) -> ManifestOptions:
    fallback = "executor" if flags["metrics_api"] == "none" else flags["tolerance_fallback"]
    if flags["metrics_api"] == "none" and flags["ca_bundle"]:
        raise CommandError("--metrics-api none registers no API; remove --ca-bundle.", USAGE)
    store, process = config.document.store, config.document.process
    cluster = None if store is None else store.kubernetes
    uses_etcd = store is not None and cluster is None
    application = config.document.application
    port = "" if flags["prestop_port"] else process.metrics_bind_address.rpartition(":")[2]
    # The pods of other StatefulSets may need their DNS names, which only a ready pod has, in order
    # to become Ready.
    needs_probe = application.requests is not None or config.settings.is_coordinated
    return ManifestOptions(
        namespace=flags["namespace"],
        selector=_selector(flags["selector"], "--selector"),
        met_by=_selector("" if cluster is None else cluster.selector, "store.kubernetes.selector"),
        in_cluster=config.settings.is_coordinated or not uses_etcd,
        uses_etcd=uses_etcd,
        reaches=store is None or process.prestop_on_metrics or bool(flags["prestop_port"]),
        service_account=flags["service_account"],
        container=flags["container"],
        is_sidecar=bool(application.urls),
        needs_probe=needs_probe and bool(application.urls),
        app_containers=tuple(dict.fromkeys(flags["app_container"])),
        prestop_number=int(port) if port.isdecimal() else 0,
        uses_custom_metrics=flags["metrics_api"] == "custom",
        ordinals_start=flags["ordinals_start"],
        kubernetes=_version(flags["kubernetes_version"]),
        fallback=None if fallback is None else ToleranceFallback(fallback),
        floor=flags["floor"],
        scale_down=ScaleDownBehavior(
            is_allowed=flags["allow_scale_down"],
            window_s=flags["scale_down_window"],
            pods=flags["scale_down_pods"],
            period_s=flags["scale_down_period"],
        ),
        metrics_port=flags["metrics_port"],
        prestop_port=flags["prestop_port"],
        stop_s=flags["stop_time"],
        grace_s_min=config.grace_s_min,
        monitor_labels=dict(map(_label, flags["monitor_label"])),
        ca_bundle=_read_ca_bundle(flags["ca_bundle"]),
    )


def _selector(text: str, name: str) -> Document:
    if not text:
        return {}
    try:
        return selector_object(parse_selector(text))
    except (MalformedSelectorError, UnrepresentableError) as error:
        raise CommandError(f"{name}: {error}", USAGE) from error


def _version(text: str) -> KubernetesVersion:
    match = _VERSION.fullmatch(text)
    if match is None:
        raise CommandError(
            f"--kubernetes-version: {text!r} is not a version; use the form 1.35 (see `kubectl "
            "version`).",
            USAGE,
        )
    return 1, int(match["minor"])


def _label(text: str) -> tuple[str, str]:
    key, equals, value = text.partition("=")
    errors = (
        (*label_key_errors(key), *label_value_errors(value)) if equals else ("expected KEY=VALUE",)
    )
    if errors:
        raise CommandError(f"--monitor-label: {text!r} is not a valid label: {errors[0]}.", USAGE)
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


def _print_warnings(config: ManifestInput) -> None:
    for warning in config.warnings:
        write_error(f"Warning: {config.origin.source}: {warning.field}: {warning.message}")


def _warn_of_takeover(options: ManifestOptions, without: Sequence[str]) -> None:
    """This command reads no cluster, so it cannot tell whether the API is free."""
    is_registered = options.ca_bundle and "APIService" not in without
    if is_registered or options.uses_custom_metrics:
        api = "custom" if options.uses_custom_metrics else "external"
        write_error(
            f"Warning: the adapter's APIService takes {api}.metrics.k8s.io from any other server, "
            "such as KEDA or prometheus-adapter, and that server's HPAs stop. If `kubectl get "
            "apiservices` lists one for this API, pass --metrics-api none and use the chart's "
            "replicasExecutor."
        )


def _report_findings(findings: Iterable[LintFinding], output: ManifestOutput) -> None:
    """Print the findings, and fail if any of them blocks the output."""
    errors = 0
    for finding in findings:
        is_error = finding.blocks(output)
        errors += is_error
        write_error(f"{'Error' if is_error else 'Warning'}: {finding}")
    if errors:
        subject = "the error" if errors == 1 else f"the {errors} errors"
        raise CommandError(f"Validation failed; fix {subject} above.", USAGE)


def _write(settings: ReplicaSettings, options: ManifestOptions, flags: Mapping[str, Any]) -> None:
    output: Literal["yaml", "json"] = flags["output"]
    if flags["patch"]:
        standard_output().write(formats.as_documents((build_patch(settings, options),), output))
        return
    documents = compose(settings, options, without=flags["without"])
    folder = flags["output_dir"]
    if not folder:
        standard_output().write(formats.as_documents(documents, output))
        return
    # kubectl does not recurse by default, so it will not apply the patch as an object.
    _write_files(f"{folder}/{PATCHES}", (build_patch(settings, options),), output)
    _write_files(folder, documents, output)
    write_error(f"Wrote {len(documents)} objects and a patch to {folder}.")


def _write_files(
    folder: str, documents: Iterable[Document], output: Literal["yaml", "json"]
) -> None:
    files.make_folder(folder)
    for document in documents:
        text = formats.as_documents((document,), output)
        files.write(f"{folder}/{document['kind'].lower()}.{output}", f"{text}\n".encode())
