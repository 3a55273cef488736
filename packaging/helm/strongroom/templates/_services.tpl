{{/* The enabled services as YAML, by name: each one's values, and what its binary needs. */}}
{{- define "strongroom.services" -}}
{{- $binaries := dict
  "server" (dict "file" "strongroom.toml" "data" "/var/lib/strongroom" "ports" (dict "http" 3008 "monitor" 3009))
  "compliance" (dict "file" "compliance.toml" "data" "/var/lib/strongroom-compliance" "ports" (dict "http" 8506 "monitor" 3039))
  "observer" (dict "file" "observer.toml" "data" "/var/lib/strongroom-observer" "ports" (dict "monitor" 3029))
  "mirror" (dict "file" "mirror.toml" "data" "/var/lib/strongroom-mirror" "ports" (dict "http" 3018 "monitor" 3019))
-}}
{{- $services := dict -}}
{{- range $name, $binary := $binaries -}}
{{- $values := get $.Values $name -}}
{{- if $values.enabled -}}
{{- $labels := dict "app.kubernetes.io/name" (print "strongroom-" $name) "app.kubernetes.io/instance" $.Release.Name -}}
{{- $_ := set $services $name (merge (dict "name" $name "fullName" (print $.Release.Name "-" $name) "labels" $labels) $binary $values) -}}
{{- end -}}
{{- end -}}
{{- toYaml $services -}}
{{- end -}}

{{/*
The configuration file of `.service`. The chart's keys are dotted, so that the user's part can still begin with top-level keys.

The data is in a subdirectory, because `fsGroup` makes the volume's root accessible to the group, which the services reject.
*/}}
{{- define "strongroom.config" -}}
{{- $service := .service -}}
data = "{{ $service.data }}/data"
passphrase_file = "passphrase"
{{- with $service.ports.monitor }}
monitor = "0.0.0.0:{{ . }}"
{{- end }}
{{- with $service.ports.http }}
{{- $isCompliance := eq $service.name "compliance" }}
{{- $table := ternary "console" "sign_in" $isCompliance }}
{{ if $isCompliance }}console.{{ end }}listen = "0.0.0.0:{{ . }}"
{{ $table }}.origin = "https://{{ $service.host }}"
{{ $table }}.trusted_proxies = {{ toJson $.values.trustedProxies }}
{{- end }}
{{- if eq $service.name "server" }}
log_store.location = {{ quote $service.database }}
log_store.password_file = "database.password"
{{- else }}
server = "https://{{ .values.server.host }}"
genesis = "{{ .values.genesis }}"
service_account = "{{ $service.serviceAccountId }}"
key = "/etc/strongroom-keys"
{{- end }}

{{ $service.config }}
{{- end -}}

{{/* What the init container and the main container of a service share. */}}
{{- define "strongroom.container" -}}
image: {{ quote .service.image }}
env: {{ toJson .values.env }}
resources: {{ toJson .service.resources }}
terminationMessagePolicy: FallbackToLogsOnError
securityContext:
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  capabilities: {drop: [ALL]}
volumeMounts:
  - {name: data, mountPath: {{ .service.data }}}
  - {name: config, mountPath: /etc/strongroom, readOnly: true}
  - {name: keys, mountPath: /etc/strongroom-keys, readOnly: true}
  - {name: tmp, mountPath: /tmp}
{{- end -}}
