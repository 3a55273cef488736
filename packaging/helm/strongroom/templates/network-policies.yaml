{{- if .Values.networkPolicy.enabled }}
{{- range $service := include "strongroom.services" . | fromYaml }}
{{- $rules := list }}
{{- range $port, $_ := .ports }}
{{- /* A rule without peers would admit everyone. */}}
{{- with get $.Values.networkPolicy (print $port "From") }}
{{- $rules = append $rules (dict "from" . "ports" (list (dict "port" $port))) }}
{{- end }}
{{- end }}
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: {{ .fullName }}
  labels: {{ toJson .labels }}
spec:
  podSelector:
    matchLabels: {{ toJson .labels }}
  policyTypes: [Ingress]
  ingress: {{ toJson $rules }}
{{- end }}
{{- end }}
