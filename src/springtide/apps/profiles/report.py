"""The device profile report, from which every output format is rendered.

Its JSON form (`springtide.io/v1alpha1`, kind `Profiles`) is public.
"""

from enum import StrEnum
from typing import Literal

import msgspec

from springtide.state.reporting.sections import InputReport, ProblemReport


class Verdict(StrEnum):
    """The result of comparing nodes with their profile."""

    VERIFIED = "Verified"
    EXCEEDS = "Exceeds"
    MISMATCH = "Mismatch"
    MALFORMED = "Malformed"
    UNREGISTERED = "Unregistered"
    NO_NODES = "NoNodes"
    INVALID = "Invalid"


class NodeVerdict(msgspec.Struct, frozen=True, kw_only=True, rename="camel"):
    """The result for one node. `why` describes how it differs from the profile."""

    node: str
    verdict: Verdict
    why: str = ""


class ProfileReport(msgspec.Struct, frozen=True, kw_only=True, rename="camel"):
    """A profile's summary and the results for its nodes. `source` is where it was read."""

    name: str
    source: str
    verdict: Verdict
    why: str = ""
    devices: str = ""
    node_selector: str = ""
    homogeneity: str = ""
    on_mismatch: str = ""
    registration_timeout_s: float = 0.0
    degraded: str = ""
    nodes: tuple[NodeVerdict, ...] = ()


class ProfilesReport(msgspec.Struct, frozen=True, kw_only=True, rename="camel"):
    """The result of `springtide profile`. If `agrees`, all profiles are valid and match."""

    api_version: Literal["springtide.io/v1alpha1"] = "springtide.io/v1alpha1"
    kind: Literal["Profiles"] = "Profiles"
    summary: str
    agrees: bool
    profiles: tuple[ProfileReport, ...]
    input: InputReport
    problems: tuple[ProblemReport, ...] = ()
