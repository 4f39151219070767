"""The members of `Pseudonyms` that callers of the released class rely on."""

from springtide.wire.snapshot import Pseudonyms


def test_known_has_registered_words_and_device_ids() -> None:
    pseudonyms = Pseudonyms(b"key")

    pseudonyms.register("trainer", "pod")
    pseudonyms.register("default", "ns")
    pseudonyms.device("GPU-1234[0-1]")
    pseudonyms.name("unregistered")

    assert pseudonyms.known == {"trainer", "default", "GPU-1234"}
