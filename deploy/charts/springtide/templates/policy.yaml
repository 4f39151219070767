{{- /* The other components change no object, apart from the executors' scales. The cleanup brings a copy of its own. */}}
{{- $accounts := pick (include "springtide.components" . | fromYaml) "extender" "autoscaler" "gang" }}
{{- $_ := set $accounts "test" (dict "account" "springtide-test") }}
{{ include "springtide.policy" (list . (dict "name" "springtide-accounts") $accounts) }}
