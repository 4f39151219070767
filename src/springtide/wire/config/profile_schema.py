"""The DeviceProfile schema, from which the CRD is generated."""

from typing import Annotated, Final, Literal

import msgspec

from springtide.model.device_profile import Homogeneity, OnMismatch
from springtide.wire.config.device_schema import Entries
from springtide.wire.config.fields import MISMATCHES_MAX, cel_rule, field_meta
from springtide.wire.config.selector import SELECTOR_RULE, NodeSelectorEntry

API_VERSION: Final = "springtide.io/v1alpha1"
KIND: Final = "DeviceProfile"
DURATION_CHARS_MAX: Final = 64
TEXT_CHARS_MAX: Final = 32768

_TIMEOUT_RULE: Final = cel_rule(
    "duration(self) > duration('0s')", "this is not a duration above 0; write one like 10m."
)


class ProfileMetadata(msgspec.Struct, frozen=True):
    """Object metadata; other fields are ignored."""

    name: str
    uid: str = ""
    generation: int = 0
    resource_version: str = msgspec.field(default="", name="resourceVersion")


class ProfileSpec(
    msgspec.Struct, frozen=True, kw_only=True, rename="camel", forbid_unknown_fields=True
):
    """The devices expected on the selected nodes."""

    node_selector: Annotated[
        NodeSelectorEntry,
        field_meta("Which nodes and templates of nodes it describes.", SELECTOR_RULE),
    ]
    devices: Annotated[Entries, msgspec.Meta(extra_json_schema={"minItems": 1})]
    homogeneity: Annotated[
        Homogeneity,
        field_meta(
            "What several nodes must agree on before one stands for all: Strict, everything; "
            "Minimum, the weakest device in each position; Majority, what more than half of them have."
        ),
    ] = Homogeneity.STRICT
    on_mismatch: Annotated[
        OnMismatch,
        field_meta(
            "What becomes of a node with fewer, weaker or other devices: Quarantine taints it, Report "
            "tells of it, Adopt takes what it registers for the truth."
        ),
    ] = OnMismatch.QUARANTINE
    registration_timeout: Annotated[
        str,
        field_meta(
            "So long a node may be Ready without its devices registered.",
            _TIMEOUT_RULE,
            maxLength=DURATION_CHARS_MAX,
        ),
    ] = "10m"


class ConditionEntry(msgspec.Struct, frozen=True, kw_only=True, rename="camel"):
    """A status condition of the profile."""

    type: Annotated[str, field_meta("Valid, Verified or Degraded.", maxLength=316)]
    status: Annotated[str, field_meta("Whether it is so.", enum=["True", "False", "Unknown"])]
    observed_generation: Annotated[
        int, field_meta("The generation that it is about.", minimum=0)
    ] = 0
    last_transition_time: Annotated[
        str, field_meta("Since when its status is what it is.", format="date-time")
    ] = ""
    reason: Annotated[str, field_meta("Why, in one word.", maxLength=1024)] = ""
    message: Annotated[str, field_meta("Why, in a sentence.", maxLength=TEXT_CHARS_MAX)] = ""


class MismatchEntry(msgspec.Struct, frozen=True, kw_only=True):
    """A node that does not match the profile."""

    node: Annotated[str, field_meta("Its name.", maxLength=253)]
    reason: Annotated[str, field_meta("Why, in one word.", maxLength=1024)]
    message: Annotated[
        str, field_meta("What differs, in a sentence.", maxLength=TEXT_CHARS_MAX)
    ] = ""


class LastVerified(msgspec.Struct, frozen=True, kw_only=True):
    """The devices of the most recently verified nodes."""

    devices: Entries = ()
    generation: Annotated[
        int | None,
        field_meta("The generation of the profile that they were compared with.", minimum=0),
    ] = None


class ProfileStatusEntry(msgspec.Struct, frozen=True, kw_only=True, rename="camel"):
    """The state observed by the controller."""

    observed_generation: Annotated[int, field_meta("The generation that it has looked at.")] = 0
    conditions: Annotated[
        tuple[ConditionEntry, ...],
        msgspec.Meta(
            description="Valid, Verified and Degraded, each with its reason.",
            extra_json_schema={
                "x-kubernetes-list-type": "map",
                "x-kubernetes-list-map-keys": ["type"],
                "maxItems": 16,
            },
        ),
    ] = ()
    observed_nodes: Annotated[int, field_meta("How many nodes the profile describes.")] = 0
    verified_nodes: Annotated[int, field_meta("How many of them register what it promises.")] = 0
    mismatched_nodes: Annotated[int, field_meta("How many of them do not.")] = 0
    mismatches: Annotated[
        tuple[MismatchEntry, ...],
        field_meta("The first of those, by name.", maxItems=MISMATCHES_MAX),
    ] = ()
    last_verified: Annotated[
        LastVerified,
        field_meta("What new nodes are expected to register since it was seen on real ones."),
    ] = LastVerified()


class ProfileDocument(
    msgspec.Struct, frozen=True, kw_only=True, rename="camel", forbid_unknown_fields=True
):
    """A DeviceProfile object."""

    api_version: Literal["springtide.io/v1alpha1"]
    kind: Literal["DeviceProfile"]
    metadata: ProfileMetadata
    spec: ProfileSpec
    status: ProfileStatusEntry = ProfileStatusEntry()
