"""The decoder on the valid and invalid profiles that also test the CRD."""

import pytest

from springtide.engine.profiles.matching import profile_error
from springtide.state.registry import FAMILIES
from tests.support.builders.profiles import Document, as_stored, invalid_documents, valid_documents


def error_of(document: Document) -> str:
    return profile_error(as_stored(document), FAMILIES)


@pytest.mark.parametrize(
    "document", [pytest.param(doc, id=name) for name, doc in valid_documents()]
)
def test_a_good_profile_is_read(document: Document) -> None:
    assert error_of(document) == ""


@pytest.mark.parametrize(
    "document", [pytest.param(doc, id=name) for name, doc in invalid_documents()]
)
def test_invalid_profile_is_rejected_with_its_field_and_the_remedy(document: Document) -> None:
    error = error_of(document)

    assert error.startswith(("spec.", "metadata.name: "))
    assert error.endswith((".", "?"))
