"""The reasons for which Kueue does not admit a job."""

from typing import Final, NamedTuple

from springtide.base import kueue_keys
from springtide.model.admission import AdmissionState
from springtide.model.outlook import Outlook

CONFIG_HINT: Final = (
    f"Add the output of `kubectl get configmap -n kueue-system {kueue_keys.CONFIG_MAP} -o json`, and the "
    "LimitRanges, to the input."
)


class Refusal(NamedTuple):
    """Why a job is not admitted: a clause, a sentence, and the kubectl resources that are missing."""

    state: AdmissionState
    cause: str
    remedy: str = ""
    kinds: tuple[str, ...] = ()
    outlook: Outlook = Outlook.NEVER


def never(cause: str, remedy: str) -> Refusal:
    return Refusal(AdmissionState.NEVER, cause, remedy)


def outage(cause: str, remedy: str) -> Refusal:
    return Refusal(AdmissionState.NEVER, cause, remedy, outlook=Outlook.WAITING)


def lacking(cause: str, remedy: str) -> Refusal:
    return Refusal(AdmissionState.NEVER, cause, remedy, outlook=Outlook.BLOCKED)


def waiting(cause: str, remedy: str = "") -> Refusal:
    return Refusal(AdmissionState.WAITING, cause, remedy)


def unknown(cause: str, remedy: str = "", kinds: tuple[str, ...] = ()) -> Refusal:
    return Refusal(AdmissionState.UNKNOWN, cause, remedy, kinds)
