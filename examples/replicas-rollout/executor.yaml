# Step 3 outside Kubernetes: members are systemd units, scaled by the two replica metrics.
apiVersion: springtide.io/v1alpha1
kind: ReplicasExecutorConfiguration
workload: chat
bounds: {min: 2, max: 30}
stateDirectory: /var/lib/springtide/chat
executor:
  systemd: {template: chat@.service}
source:
  prometheus: {url: "http://127.0.0.1:9090"}
