{{- $served := list }}
{{- range include "strongroom.services" . | fromYaml }}
{{- if .ports.http }}{{ $served = append $served . }}{{ end }}
{{- end }}
{{- if and .Values.ingress.enabled $served }}
apiVersion: networking.k8s.io/v1
kind: Ingress
metadata:
  name: {{ .Release.Name }}
  annotations: {{ toJson .Values.ingress.annotations }}
spec:
  {{- with .Values.ingress.className }}
  ingressClassName: {{ quote . }}
  {{- end }}
  tls:
    - secretName: {{ quote .Values.ingress.tlsSecret }}
      hosts:
        {{- range $served }}
        - {{ quote .host }}
        {{- end }}
  rules:
    {{- range $served }}
    - host: {{ quote .host }}
      http:
        paths:
          - path: /
            pathType: Prefix
            backend:
              service: {name: {{ .fullName }}, port: {name: http}}
    {{- end }}
{{- end }}
