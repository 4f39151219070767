"""Released names that nothing in the package uses any more."""

from typing import Final

HEADROOM_CLAIMS: Final = "it claims devices (resourceClaims), which headroom does not evaluate"
LAYOUT_WORD_MIN: Final = 16
TLS_SHUTDOWN_S: Final = 0.25
