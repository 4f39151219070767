image: {repository: springtide}
vendors: [hygon, vnpus]
extender: {enabled: true, failurePolicy: Fail}
simulation: {enabled: true}
autoscaler:
  enabled: true
  cloudProvider: kwok
  flags: {scan-interval: 1s, scale-down-enabled: false, startup-taint: [a, b], max-nodes-total: 1000000}
gang: {enabled: true}
replicasAdapter: {enabled: true}
replicasGuard: {enabled: true}
monitoring: {serviceMonitor: true, alerts: true, dashboard: true}
