# Prometheus rules. Each alert has an entry in docs/guides/monitoring.md.
# The alerts that yield to SpringtideDown wait longer than it does, so that one outage pages once.
groups:
  - name: springtide
    rules:
      - alert: SpringtideDown
        # A job without running pods has no series. The chart names its jobs instead of looking back.
        expr: >-
          max by (job) (max_over_time(up{job=~"springtide-.+"}[1d]))
          unless on (job) up{job=~"springtide-.+"} == 1
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: No replica of {{ $labels.job }} can be scraped.
      - alert: SpringtideDevicePodsPending
        # An autoscaler gives a new node 15 minutes.
        expr: >-
          max by (namespace) (springtide_extender_device_pod_wait_seconds > 900
          or springtide_autoscaler_device_pod_wait_seconds > 900)
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: A device pod in {{ $labels.namespace }} has waited {{ $value | humanizeDuration }} for a node.
      - alert: SpringtideDeviceOvercommitted
        expr: max by (node, device_uuid) (hami_node_gpu_memory_allocated_ratio) > 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: Pods hold more memory than {{ $labels.device_uuid }} on {{ $labels.node }} has.
      - alert: SpringtideBindsFailing
        expr: >-
          sum(rate(springtide_extender_binds_total{outcome="failed"}[10m]))
          / sum(rate(springtide_extender_binds_total[10m])) > 0.2
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: More than 20% of the binds of device pods fail.
      - alert: SpringtideReservationsLeaked
        expr: max(springtide_extender_reservations_leaked) > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: Devices are reserved for pods that no longer exist.
  - name: springtide-extender
    rules:
      - alert: SpringtideExtenderNoLeader
        expr: >-
          absent(springtide_extender_leading * springtide_extender_ready == 1)
          unless on () ALERTS{alertname="SpringtideDown", alertstate="firing", job="springtide-extender"}
        for: 7m
        labels: {severity: critical}
        annotations:
          summary: The extender has no ready leader, so device pods are not scheduled.
  - name: springtide-simulation
    rules:
      - alert: SpringtideSimulationOverloaded
        expr: >-
          sum(rate(springtide_simulation_requests_total{outcome=~"Overloaded|DeadlineExceeded"}[10m]))
          / sum(rate(springtide_simulation_requests_total[10m])) > 0.05
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: More than 5% of the simulation requests are shed or time out.
  - name: springtide-autoscaler
    rules:
      - alert: SpringtideAutoscalerStalled
        expr: >-
          absent(changes(cluster_autoscaler_last_activity{job="springtide-autoscaler", activity="autoscaling"}[5m]) > 0)
          unless on () ALERTS{alertname="SpringtideDown", alertstate="firing", job="springtide-autoscaler"}
        for: 10m
        labels: {severity: critical}
        annotations:
          summary: The autoscaler completes no loop.
      - alert: SpringtideScaleUpFailing
        expr: max by (node_group) (cluster_autoscaler_node_group_backoff_status{job="springtide-autoscaler"}) == 1
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: Scale-ups of {{ $labels.node_group }} keep failing.
      - alert: SpringtideScaleDownBlocked
        expr: max(springtide_autoscaler_problems{scope="ScaleDown"}) == 1
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: The autoscaler removes no node, because it cannot read or evaluate an object.
      - alert: SpringtideNodeGroupError
        expr: max by (name, class) (springtide_autoscaler_problems{scope="NodeGroup"}) == 1
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: The node group {{ $labels.name }} has a lasting error of the class {{ $labels.class }}.
      - alert: SpringtideNodePoolFailing
        expr: max by (name) (springtide_autoscaler_problems{scope="NodePool"}) == 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: New nodes of the node pool {{ $labels.name }} get no devices.
      - alert: SpringtideCapacityBufferRejected
        expr: max by (name) (springtide_autoscaler_problems{scope="CapacityBuffer"}) == 1
        for: 15m
        labels: {severity: info}
        annotations:
          summary: No room is kept for the CapacityBuffer {{ $labels.name }}.
  - name: springtide-gang
    rules:
      - alert: SpringtideGangNoLeader
        expr: >-
          absent(springtide_gang_leader == 1)
          unless on () ALERTS{alertname="SpringtideDown", alertstate="firing", job="springtide-gang"}
        for: 7m
        labels: {severity: critical}
        annotations:
          summary: The gang scheduler has no leader, so gangs are not scheduled.
      - alert: SpringtideInferenceWaiting
        # A replica that only waits for its victims to end starts sooner.
        expr: max by (namespace) (springtide_gang_inference_wait_seconds) > 180
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: An inference pod in {{ $labels.namespace }} has waited {{ $value | humanizeDuration }} for devices.
      - alert: SpringtideGangErrors
        expr: sum by (operation) (rate(springtide_gang_errors_total[5m])) > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: The gang scheduler's operation {{ $labels.operation }} keeps failing.
