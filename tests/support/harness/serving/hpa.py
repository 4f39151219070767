"""The generated HPA, which reads the members' last scrape through the adapter or KEDA."""


class Hpa:
    def __init__(self, workload):
        self._workload = workload
        self._scraped = []
        self._recommendations = {}
        self._may_lower_s = 0

    def tick(self):
        """A sync comes before the scrape of the same second, so it sees the oldest samples."""
        workload = self._workload
        if workload.now_s % workload.timers.hpa_period_s == 0:
            self._sync()
        if workload.now_s % (workload.settings.pull.scrape_interval_ms // 1000) == 0:
            self._scraped = [pod.controller.snapshot() for pod in workload.running]

    def _sync(self):
        workload, behavior = self._workload, self._workload.timers.scale_down
        now_s, replicas, wanted = workload.now_s, workload.replicas, self._recommend()
        if wanted is None:
            return
        self._recommendations = {
            at_s: count
            for at_s, count in (self._recommendations | {now_s: wanted}).items()
            if at_s > now_s - behavior.window_s
        }
        stabilized = max(self._recommendations.values())
        if wanted > replicas:
            workload.scale(wanted, is_hpa=True)
        elif stabilized < replicas and now_s >= self._may_lower_s:
            self._may_lower_s = now_s + behavior.period_s
            workload.scale(max(stabilized, replicas - behavior.pods), is_hpa=True)

    def _recommend(self):
        """Return the larger metric. While one is missing, nothing lower is even recorded."""
        workload = self._workload
        scraped = self._scraped if workload.has_samples else []
        desired = [sample.expected for sample in scraped if sample.expected is not None]
        floors = [sample.stateful_index for sample in scraped if sample.stateful_index is not None]
        has_floor = len(floors) >= sum(pod.has_been_ready for pod in workload.active)
        if workload.has_keda:
            floors = {sample.workload_floor for sample in scraped} - {None}
            has_floor = bool(floors)
        wanted = max([workload.minimum, *desired, *floors])
        if wanted < workload.replicas and not (desired and has_floor):
            return None
        return wanted
