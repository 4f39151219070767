"""Warnings about configurations that work but are probably not what the operator wants."""

from collections.abc import Iterator
from ipaddress import ip_address

from springtide.apps.extender.settings import Settings
from springtide.wire.crd.extender import ExtenderDocument


def startup_warnings(
    document: ExtenderDocument, settings: Settings, *, host: str
) -> Iterator[tuple[str, str]]:
    """Yield each field with its warning; `host` is the IP address that the extender listens on."""
    if document.access.mode == "open" and not ip_address(host).is_loopback:
        risk = "" if document.tls.client_ca_file else "reserve devices, bind pods and "
        yield (
            "access.mode",
            (
                f"Any client that reaches {document.bind_address} can {risk}read pod details. "
                "Set --access-mode=restricted."
            ),
        )
    if document.enable_ascend is None and (settings.choosing.device_config or {}).get("vnpus"):
        yield (
            "enableAscend",
            (
                "Ascend pods are scheduled although --enable-ascend is not set; HAMi would ignore them. "
                "Set --enable-ascend=false to ignore them too, or --enable-ascend=true to confirm."
            ),
        )
