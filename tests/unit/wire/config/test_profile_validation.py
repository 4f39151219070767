"""The decoder on the valid and invalid profiles that also test the CRD."""

import pytest

from springtide.engine.profiles.matching import profile_error
from springtide.state.registry import FAMILIES
from tests.support.builders.profiles import Document, as_stored, bad, good


def fault(made: Document) -> str:
    return profile_error(as_stored(made), FAMILIES)


@pytest.mark.parametrize("made", [pytest.param(each, id=name) for name, each in good()])
def test_a_good_profile_is_read(made: Document) -> None:
    assert fault(made) == ""


@pytest.mark.parametrize("made", [pytest.param(each, id=name) for name, each in bad()])
def test_a_bad_profile_is_refused_with_its_field_and_the_remedy(made: Document) -> None:
    found = fault(made)

    assert found.startswith(("spec.", "metadata.name: "))
    assert found.endswith((".", "?"))
