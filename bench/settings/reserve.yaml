apiVersion: v1
kind: ConfigMap
metadata: {name: volcano-scheduler-configmap, namespace: volcano-system}
data:
  volcano-scheduler.conf: |
    configurations:
      - name: init-params
        arguments:
          return-hold: 24h
          return-hold-tolerance: "100"
