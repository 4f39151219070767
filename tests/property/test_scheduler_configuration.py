"""Any scheduler configuration is either rejected or usable."""

import gzip
import json
from pathlib import Path
from typing import Any

import pytest
from hypothesis import given
from hypothesis import strategies as st

from springtide.engine.scheduler.profiles import SchedulerSetupError, build_scheduler
from springtide.wire.kubescheduler import (
    CONSTRUCTION_VALIDATORS,
    SchedulerConfigError,
    decode_without_defaults,
    from_json,
    from_text,
    validate_configuration,
)

RECORDED = Path(__file__).parents[1] / "recorded" / "kube" / "configurations.jsonl.gz"
KEYS = ("name", "weight", "enabled", "x", "schedulerName", "kind", "apiVersion")

odd_values = st.recursive(
    st.none()
    | st.booleans()
    | st.integers(-(2**70), 2**70)
    | st.floats(allow_nan=False, allow_infinity=False)
    | st.sampled_from(["", "*", "-1s", "5", "NodeName", "a/b/c", "é\u2028", "1e400"]),
    lambda inner: (
        st.lists(inner, max_size=2) | st.dictionaries(st.sampled_from(KEYS), inner, max_size=2)
    ),
    max_leaves=4,
)


def complete_documents() -> list[Any]:
    with gzip.open(RECORDED, "rt", encoding="utf-8") as lines:
        cases = [json.loads(line)["expect"].get("defaulted") for line in lines]
    return [case for case in cases if case is not None]


DOCUMENTS = complete_documents()


def corrupt(value: Any, data: st.DataObject) -> Any:
    """Return the value with something odd in one place inside it."""
    if isinstance(value, dict) and value and data.draw(st.integers(0, 9)):
        key = data.draw(st.sampled_from(sorted(value)))
        return {**value, key: corrupt(value[key], data)}
    if isinstance(value, list) and value and data.draw(st.integers(0, 9)):
        index = data.draw(st.integers(0, len(value) - 1))
        return [*value[:index], corrupt(value[index], data), *value[index + 1 :]]
    return data.draw(odd_values)


def error_of(text: str, *, is_file: bool = False) -> str | None:
    """Return the configuration error, or None."""
    try:
        configuration = from_text(text) if is_file else from_json(text.encode())
        if not validate_configuration(configuration):
            build_scheduler(configuration, CONSTRUCTION_VALIDATORS)
    except (SchedulerConfigError, SchedulerSetupError) as error:
        return error.text
    return None


@pytest.mark.exhaustive
@given(document=st.sampled_from(DOCUMENTS), data=st.data())
def test_corrupted_document_is_parsed_or_rejected_with_a_message(
    document: Any, data: st.DataObject
) -> None:
    text = json.dumps(corrupt(document, data))

    assert error_of(text) != ""
    assert error_of(text) == error_of(text, is_file=True)


@given(text=st.text(alphabet='{}[]":,.-eEabkN1 \n', max_size=30))
def test_arbitrary_text_is_rejected_with_a_message(text: str) -> None:
    assert error_of(text, is_file=True)


@pytest.mark.exhaustive
@given(document=st.sampled_from(DOCUMENTS))
def test_the_order_of_fields_does_not_matter(document: Any) -> None:
    reordered = json.dumps(dict(reversed(document.items())))

    assert decode_without_defaults(reordered.encode()) == decode_without_defaults(
        json.dumps(document).encode()
    )
