{{- with (include "springtide.components" . | fromYaml).gang }}
{{- $args := list "gang" "run"
  (print "--scheduler-name=" .schedulerName)
  (print "--namespace=" .namespace)
  (print "--address=:" .metricsPort)
  (.preempt | ternary "" "--preempt=false")
  (.reclaim | ternary "" "--reclaim=false")
  (.enqueue | ternary "--enqueue" "")
  (empty .moveReplicas | ternary "" "--move-replicas")
  (empty .prePullLimit | ternary "" (print "--pre-pull-limit=" (int .prePullLimit)))
  (empty .volcanoConfig | ternary "" "--config=/config/volcano-scheduler.conf")
}}
{{ include "springtide.workload" (list $ . (compact $args)) }}
{{- end }}
