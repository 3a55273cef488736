{{- if .Values.podMonitor.enabled }}
{{- range include "strongroom.services" . | fromYaml }}
---
apiVersion: monitoring.coreos.com/v1
kind: PodMonitor
metadata:
  name: {{ .fullName }}
  labels: {{ merge (dict) .labels $.Values.podMonitor.labels | toJson }}
spec:
  # The alert rules expect jobs such as `strongroom-mirror`.
  jobLabel: app.kubernetes.io/name
  selector:
    matchLabels: {{ toJson .labels }}
  podMetricsEndpoints:
    - port: monitor
{{- end }}
{{- end }}
