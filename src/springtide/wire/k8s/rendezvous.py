"""Reads from a pod's command and environment whether its processes wait for those of other pods."""

from collections.abc import Iterable, Mapping
from typing import Final

import msgspec

from springtide.base.patterns import lazy_pattern
from springtide.model.pod import ALL_PEERS
from springtide.wire.k8s import schema

ALONE: Final = 1
"""Also stands for a launcher that may be elastic, and whose minimum the pod does not show."""

_MARK: Final = lazy_pattern(rb"--nnodes|--num[-_]machines|PET_|MASTER_ADDR|JAX_COORDINATOR")
# The option of torchrun, SGLang and vLLM, and that of Accelerate.
_COUNT_OPTION: Final = lazy_pattern(r"""--(?:nnodes|num[-_]machines)[=\s]+["']?([^\s"']+)""")
# An elastic launcher assigns the ranks itself.
_RANK_OPTION: Final = lazy_pattern(r"--(?:node|machine)[-_]rank\b")
_VARIABLE: Final = lazy_pattern(r"\$[({]?(\w+)[)}]?")
_COUNT: Final = lazy_pattern(r"([1-9][0-9]{0,5})(?::[0-9]+)?")
_OWN_ADDRESSES: Final = frozenset({"", "localhost", "127.0.0.1", "0.0.0.0", "::1"})  # noqa: S104 - compared


class _Variable(msgspec.Struct, frozen=True):
    name: str = ""
    value: str | None = None


def peers_min(containers: Iterable[schema.Container]) -> int | None:
    """Return how many pods must run before these containers work, or None if nothing says so."""
    for container in containers:
        # Few containers have any of these words, so the others are never parsed.
        if not any(map(_MARK.search, (container.command, container.args, container.env))):
            continue
        try:
            words = [*_words(container.command), *_words(container.args)]
            variables = msgspec.json.decode(container.env or b"null", type=list[_Variable] | None)
        except msgspec.ValidationError:
            continue  # The API server would refuse the pod, which other checks report.
        env = {variable.name: variable.value or "" for variable in variables or ()}
        # An option overrides the variable that an operator sets for it.
        minimum = _by_options(" ".join(words), env)
        if minimum is None:
            minimum = _by_variables(env)
        if minimum is not None:
            return minimum
    return None


def _words(raw: msgspec.Raw) -> list[str]:
    return msgspec.json.decode(raw or b"null", type=list[str] | None) or []


def _by_options(command: str, env: Mapping[str, str]) -> int | None:
    if "--" not in command:
        return None
    if "--standalone" in command:
        return ALONE
    option = _COUNT_OPTION.search(command)
    if option is None:
        return None
    text = option[1]
    if variable := _VARIABLE.fullmatch(text):
        text = env.get(variable[1], "")
    if count := _COUNT.fullmatch(text):
        return int(count[1])
    return ALL_PEERS if _RANK_OPTION.search(command) else ALONE


def _by_variables(env: Mapping[str, str]) -> int | None:
    # torchrun reads each of its options from a variable with this prefix.
    if "PET_STANDALONE" in env:
        return ALONE
    if count := _COUNT.fullmatch(env.get("PET_NNODES", "")):
        return int(count[1])
    if "PET_RDZV_ENDPOINT" in env:
        return ALONE
    # WORLD_SIZE counts processes, of which a pod may have several.
    if env.get("WORLD_SIZE", "1") != "1" and _is_shared(env.get("MASTER_ADDR", "")):
        return ALL_PEERS
    if _is_shared(env.get("JAX_COORDINATOR_ADDRESS", "").partition(":")[0]):
        return ALL_PEERS
    return None


def _is_shared(address: str) -> bool:
    """Return whether all pods use the same host. In a sweep, each pod is its own master."""
    return not (address in _OWN_ADDRESSES or _VARIABLE.fullmatch(address) or "INDEX" in address)
