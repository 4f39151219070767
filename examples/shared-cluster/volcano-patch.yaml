# Adds the sidecar to the Deployment of Volcano's scheduler. Set the image, then apply it once:
#   kubectl patch deployment volcano-scheduler -n volcano-system --type json --patch-file volcano-patch.yaml
# It is a JSON patch, because a merge would replace all of Volcano's arguments.

# Above 100 nodes, Volcano would offer only a sample, which may lack the planned node.
# MindCluster's manifest has this flag already, and its shell ignores the added one.
- op: add
  path: /spec/template/spec/containers/0/args/-
  value: --percentage-nodes-to-find=100
- op: add
  path: /spec/template/spec/containers/-
  value:
    name: springtide
    image: REGISTRY/springtide:TAG
    args:
      - gang
      - volcano
      - --config=/volcano.scheduler/volcano-scheduler.conf
      - --address=127.0.0.1:8087
      - --metrics-address=:8086
    ports:
      - {name: springtide, containerPort: 8086}
    readinessProbe:
      httpGet: {path: /readyz, port: springtide}
      timeoutSeconds: 5
    resources:
      requests: {cpu: 100m, memory: 256Mi}
    securityContext:
      allowPrivilegeEscalation: false
      capabilities: {drop: [ALL]}
      readOnlyRootFilesystem: true
      runAsNonRoot: true
    volumeMounts:
      - {name: scheduler-config, mountPath: /volcano.scheduler, readOnly: true}
