"""Implementation of `springtide replicas manifest`."""

import re
import sys
from collections.abc import Iterable, Mapping, Sequence
from typing import Any, Final, Literal

from msgspec.structs import replace

from springtide.base.labels import label_key_errors, label_value_errors
from springtide.cli.exit_codes import USAGE, CommandError
from springtide.cli.output import formats
from springtide.cli.output.stderr import write_error
from springtide.cli.output.terminal import standard_output
from springtide.cli.output_files import check_outputs
from springtide.edge import files
from springtide.replicas.apps.manifests import (
    LintFinding,
    ManifestOptions,
    ManifestOutput,
    ScaleDownBehavior,
    ToleranceFallback,
    compose,
    compose_patch,
    find_workload,
    lint,
    resolve_options,
    validate_settings,
)
from springtide.replicas.apps.manifests.chart import Chart, fit_options
from springtide.replicas.apps.manifests.configuration import (
    configure,
    read_input,
    read_selector,
    require_load,
)
from springtide.replicas.apps.manifests.lint_chart import check_unseen_account
from springtide.replicas.apps.manifests.options import Document, KubernetesVersion
from springtide.replicas.apps.manifests.policy import policy_notes
from springtide.replicas.apps.manifests.rbac import has_policy
from springtide.replicas.apps.manifests.tokens import with_private_token
from springtide.replicas.model.settings import ReplicaSettings
from springtide.replicas.wire.workloads import read_manifests, scaling_objects
from springtide.wire.source import InputSource

PATCHES: Final = "patch"
_VERSION: Final = re.compile(r"v?1\.(?P<minor>\d{1,4})(?:[.+-].*)?")
_PEM: Final = b"-----BEGIN CERTIFICATE-----"
_HPA_FLAGS: Final = {
    "--metrics-api": "omit it",
    "--allow-scale-down": "omit it, since the leader always scales down",
    "--scale-down-window": "set scaleDown.window in the file of --config",
    "--scale-down-pods": "set scaleDown.stepMax in the file of --config",
    "--scale-down-period": "set scaleDown.window in the file of --config",
    "--floor": "omit it, since the leader removes no pod that holds state",
    "--kubernetes-version": "omit it",
    "--tolerance-fallback": "omit it",
    "--monitor-label": "omit it, since no PodMonitor is printed",
    "--ca-bundle": "omit it",
}
"""The options that do nothing with `scaler: leader`, each with its remedy."""


def run(flags: Mapping[str, Any], given: Sequence[str]) -> None:
    """Write the requested output, and print findings to standard error."""
    origin, value = files.read_one_document(flags["config"], sys.stdin.buffer)
    config = read_input(value, origin)
    settings, output = config.settings, _output_kind(flags)
    if settings.leader_scales:
        refuse_hpa_flags(given)
    paths = [flags[flag] for flag in ("workload", "hpa") if flags[flag]]
    manifests, warnings = read_manifests(files.read(list(dict.fromkeys(paths)), sys.stdin.buffer))
    objects = scaling_objects(manifests)
    target = find_workload(objects, settings, flags["namespace"]) if flags["workload"] else None
    chart = None if target is None else Chart(objects, target, flags["namespace"])
    require_load(config, has_proxy=chart is not None and chart.pod.proxy is not None)
    choices = configure(_manifest_options(flags), config)
    if config.cluster and not choices.container and not (chart and chart.pod.sidecar):
        choices = replace(choices, container=config.cluster.container)
    options = (
        fit_options(choices, settings, chart) if chart else resolve_options(choices, settings, None)
    )
    options = with_private_token(options, chart)
    validate_settings(settings, options, origin=origin)
    if not flags["patch"]:
        _warn_of_takeover(options)
    findings = lint(objects, settings, options, target=target, origin=origin)
    is_account_chosen = choices.service_account or "ServiceAccount" in choices.without
    if chart and output is ManifestOutput.OBJECTS and not is_account_chosen:
        findings += tuple(check_unseen_account(chart))
    report((*warnings, *config.warning_lines), findings, output)
    if not flags["check"]:
        _write(settings, options, flags)
    if output is ManifestOutput.OBJECTS and has_policy(settings, options):
        for note in policy_notes(settings.workload.name, options, is_own_account=False):
            write_error(note)


def refuse_hpa_flags(given: Iterable[str]) -> None:
    for flag in given:
        if remedy := _HPA_FLAGS.get(flag):
            problem = f"{flag} is for scaling through an HPA, but the leader sets the count here"
            raise CommandError(f"{problem}; {remedy}.", USAGE)


def _output_kind(flags: Mapping[str, Any]) -> ManifestOutput:
    if flags["check"]:
        return ManifestOutput.NOTHING
    return ManifestOutput.PATCH if flags["patch"] else ManifestOutput.OBJECTS


def _read_one(path: str) -> Sequence[InputSource]:
    sources = files.read((path,), sys.stdin.buffer)
    if len(sources) != 1:
        raise CommandError(f"{path} contains {len(sources)} files; pass a single file.", USAGE)
    return sources


def shared_options(flags: Mapping[str, Any]) -> ManifestOptions:
    """Return the options that `manifest` and `inject` both have."""
    fallback = "executor" if flags["metrics_api"] == "none" else flags["tolerance_fallback"]
    if flags["metrics_api"] == "keda" and fallback == "executor":
        raise CommandError("KEDA and an executor would conflict; use --metrics-api none.", USAGE)
    return ManifestOptions(
        namespace=flags["namespace"],
        service_account=flags["service_account"],
        uses_custom_metrics=flags["metrics_api"] == "custom",
        uses_keda=flags["metrics_api"] == "keda",
        kubernetes=_version(flags["kubernetes_version"]),
        fallback=None if fallback is None else ToleranceFallback(fallback),
        floor=flags["floor"],
        scale_down=ScaleDownBehavior(
            is_allowed=flags["allow_scale_down"],
            window_s=flags["scale_down_window"],
            pods=flags["scale_down_pods"],
            period_s=flags["scale_down_period"],
        ),
        monitor_labels=dict(map(_label, flags["monitor_label"])),
        without=tuple(flags["without"]),
    )


def _manifest_options(flags: Mapping[str, Any]) -> ManifestOptions:
    api = flags["metrics_api"]
    if api in {"none", "keda"} and flags["ca_bundle"]:
        raise CommandError(f"--metrics-api {api} registers no API; remove --ca-bundle.", USAGE)
    return replace(
        shared_options(flags),
        selector=read_selector(flags["selector"], "--selector"),
        container=flags["container"],
        app_containers=tuple(dict.fromkeys(flags["app_container"])),
        ordinals_start=flags["ordinals_start"],
        metrics_port=flags["metrics_port"],
        prestop_port=flags["prestop_port"],
        stop_s=flags["stop_time"],
        ca_bundle=_read_ca_bundle(flags["ca_bundle"]),
    )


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


def _warn_of_takeover(options: ManifestOptions) -> None:
    """This command reads no cluster, so it cannot tell whether the API is free."""
    is_registered = options.ca_bundle and "APIService" not in options.without
    if is_registered or options.uses_custom_metrics:
        api = "custom" if options.uses_custom_metrics else "external"
        write_error(
            f"Warning: the adapter's APIService takes {api}.metrics.k8s.io from any other server, "
            "such as KEDA or prometheus-adapter, and that server's HPAs stop. If `kubectl get "
            "apiservices` lists one for this API, pass --metrics-api keda if it is KEDA; otherwise "
            "pass --metrics-api none and use the chart's replicasExecutor."
        )


def report(
    warnings: Iterable[str],
    findings: Iterable[LintFinding],
    output: ManifestOutput,
    *,
    alternative: str = "",
) -> None:
    """Print the findings, and fail if any of them blocks the output."""
    for warning in warnings:
        write_error(f"Warning: {warning}")
    errors = 0
    for finding in findings:
        is_error = finding.blocks(output)
        errors += is_error
        write_error(f"{'Error' if is_error else 'Warning'}: {finding}")
    if errors:
        subject = "the error" if errors == 1 else f"the {errors} errors"
        raise CommandError(f"Validation failed; fix {subject} above{alternative}.", USAGE)


def _write(settings: ReplicaSettings, options: ManifestOptions, flags: Mapping[str, Any]) -> None:
    output: Literal["yaml", "json"] = flags["output"]
    if flags["patch"]:
        standard_output().write(formats.as_documents((compose_patch(settings, options),), output))
        return
    documents = compose(settings, options)
    folder = flags["output_dir"]
    if not folder:
        standard_output().write(formats.as_documents(documents, output))
        return
    # kubectl does not recurse by default, so it will not apply the patch as an object.
    patches = f"{folder}/{PATCHES}"
    contents = _file_contents(patches, (compose_patch(settings, options),), output)
    contents |= _file_contents(folder, documents, output)
    check_outputs({"--output-dir": [folder, *contents]})
    files.make_folder(patches)
    for path, data in contents.items():
        files.write(path, data)
    write_error(f"Wrote {len(documents)} objects and a patch to {folder}.")


def _file_contents(
    folder: str, documents: Iterable[Document], output: Literal["yaml", "json"]
) -> dict[str, bytes]:
    contents = {}
    for document in documents:
        text = formats.as_documents((document,), output)
        contents[f"{folder}/{document['kind'].lower()}.{output}"] = f"{text}\n".encode()
    return contents
