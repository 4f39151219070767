"""The jobs that see only the documented interface, which the baseline of the last release holds."""

from tests.compat.harness.release import job
from tests.compat.interface import replicas, reports, ui, usage, why, why_wait
from tests.compat.interface.chart import chart
from tests.compat.interface.surface import surface

JOBS = (
    job(surface),
    job(chart),
    *why.JOBS,
    *why_wait.JOBS,
    *reports.JOBS,
    *usage.JOBS,
    *replicas.JOBS,
    *ui.JOBS,
)
