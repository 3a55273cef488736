{{/*
The services that have a `config`, as YAML by name: each one's values, what its binary needs, and its public `host`.
`site` is the table of its configuration that has the origin.
*/}}
{{- define "strongroom.services" -}}
{{- $binaries := dict
  "server" (dict "file" "strongroom.toml" "data" "/var/lib/strongroom" "site" "sign_in" "ports" (dict "http" 3008 "monitor" 3009))
  "compliance" (dict "file" "compliance.toml" "data" "/var/lib/strongroom-compliance" "site" "console" "ports" (dict "http" 8506 "monitor" 3039))
  "observer" (dict "file" "observer.toml" "data" "/var/lib/strongroom-observer" "ports" (dict "monitor" 3029))
  "mirror" (dict "file" "mirror.toml" "data" "/var/lib/strongroom-mirror" "site" "sign_in" "ports" (dict "http" 3018 "monitor" 3019))
-}}
{{- $services := dict -}}
{{- range $name, $binary := $binaries -}}
{{- $values := get $.Values $name -}}
{{- if $values.config -}}
{{- $fullName := print $.Release.Name "-" $name -}}
{{- $origin := dig ($binary.site | default "") "origin" "" (fromToml $values.config) -}}
{{- $derived := dict
  "name" $name
  "fullName" $fullName
  "labels" (dict "app.kubernetes.io/name" (print "strongroom-" $name) "app.kubernetes.io/instance" $.Release.Name)
  "host" (regexFind "^https://[^:/]+" $origin | trimPrefix "https://")
  "keySecret" ($values.keySecret | default (print $fullName "-keys"))
  "secrets" ($values.secrets | default (list $fullName))
-}}
{{- $_ := set $services $name (merge $derived $binary $values) -}}
{{- end -}}
{{- end -}}
{{- toYaml $services -}}
{{- end -}}

{{/*
The configuration file of `.service`: the one that `init` wrote, with a pod's paths and addresses instead of that host's.

The data is in a subdirectory, because `fsGroup` makes the volume's root accessible to the group, which the services reject.
*/}}
{{- define "strongroom.config" -}}
{{- $service := .service -}}
{{- $config := omit (fromToml $service.config) "peer" -}}
{{- $_ := set $config "data" (print $service.data "/data") -}}
{{- $_ = set $config "monitor" (print "0.0.0.0:" $service.ports.monitor) -}}
{{- if ne $service.name "server" -}}
{{- $_ = set $config "key" "/etc/strongroom-keys" -}}
{{- end -}}
{{- if $service.host -}}
{{- $site := get $config $service.site -}}
{{- $_ = set $site "trusted_proxies" .values.trustedProxies -}}
{{- $_ = set (ternary $site $config (eq $service.name "compliance")) "listen" (print "0.0.0.0:" $service.ports.http) -}}
{{- end -}}
{{- toToml $config -}}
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
