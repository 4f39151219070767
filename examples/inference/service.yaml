# A draining pod loses Target, so it gets no new connections while its streams finish.
# Apply this last, once the pods have both labels, and restore the old selector before you remove the sidecar.
apiVersion: v1
kind: Service
metadata: {name: llm, namespace: inference}
spec:
  selector: {app: llm, hpa_scaling_target: "1", hpa_scaling_ready: "1"}
  ports:
    - {name: http, port: 80, targetPort: http}
