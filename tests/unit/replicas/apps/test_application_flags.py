"""The flags of the light mode."""

import pytest

from springtide.base.errors import SpringtideError
from springtide.replicas.wire.config.member import application_from_flags

PAGE = "http://127.0.0.1:8000/metrics"
DRAIN = "http://127.0.0.1:8000/drain"


def test_valid_flags_give_the_application() -> None:
    entry = application_from_flags([PAGE], ["running"], DRAIN)
    assert entry.urls == (DRAIN, PAGE)


@pytest.mark.parametrize(
    ("urls", "gauges", "drain_url", "flag"),
    [
        ([], ["running"], "", "--metrics-url"),
        ([":8000"], ["running"], "", "--metrics-url"),
        ([PAGE], [], "", "--gauge"),
        ([PAGE], ["running", "running"], "", "--gauge"),
        ([PAGE], ["running"], "/drain", "--drain-url"),
    ],
)
def test_error_names_the_invalid_flag(
    urls: list[str], gauges: list[str], drain_url: str, flag: str
) -> None:
    with pytest.raises(SpringtideError, match=f"^{flag}: "):
        application_from_flags(urls, gauges, drain_url)
