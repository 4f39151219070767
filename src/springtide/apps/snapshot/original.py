"""Decodes the input of a snapshot as the reports do, to compare the snapshot with it.

A snapshot is how users report a crash, so no failure here may stop it.
"""

from msgspec.structs import replace

from springtide.apps.snapshot.losses import Findings
from springtide.state.present import present_s
from springtide.wire import snapshot_marker
from springtide.wire.documents import InputDecoder
from springtide.wire.snapshot import Object
from springtide.wire.source import InputSource


class OriginalInput:
    def __init__(self) -> None:
        self._decoder: InputDecoder | None = InputDecoder()

    def read(self, source: InputSource) -> None:
        if self._decoder is None:
            return
        try:
            self._decoder.reader.read((source,))
        except Exception:  # noqa: BLE001 - see above
            self._decoder = None

    def finish(self) -> tuple[Findings | None, Object | None]:
        """Return the findings, and a record of the present if events set it: a snapshot drops some."""
        decoder, self._decoder = self._decoder, None
        if decoder is None:
            return None, None
        time = None
        try:
            decoded = decoder.finish()
            now_s = present_s(decoded)
            if now_s != present_s(replace(decoded, events={})):
                time = snapshot_marker.time_object(now_s)
                decoded = replace(decoded, read_at_s=snapshot_marker.read_time(time))
            return Findings(decoded), time
        except Exception:  # noqa: BLE001 - see above
            return None, time
