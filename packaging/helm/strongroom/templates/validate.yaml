{{- /* values.schema.json checks names and formats. Missing values are reported here, where a message can say what to do. */ -}}
{{- $problems := list }}
{{- if not .Values.server.host }}
{{- $problems = append $problems "set server.host to the custody server's public host name, such as custody.example" }}
{{- end }}
{{- if and .Values.server.enabled (not (regexMatch "^postgres(ql)?://[^:@/]+@" .Values.server.database)) }}
{{- $problems = append $problems "set server.database to a PostgreSQL URL without a password, such as postgres://strongroom@db1/eventlog: no other backend supports a standby" }}
{{- end }}
{{- if and .Values.ingress.enabled (not .Values.ingress.tlsSecret) }}
{{- $problems = append $problems "set ingress.tlsSecret to the Secret with the hosts' certificate" }}
{{- end }}
{{- range $name, $service := include "strongroom.services" . | fromYaml }}
{{- $required := dict "image" "its image" "keySecret" "the Secret with its encrypted keys" "secrets" "a list of Secrets, one of which has the file `passphrase`" }}
{{- if ne $name "server" }}
{{- $_ := set $required "serviceAccountId" "the ID of its service account in Strongroom" }}
{{- if $service.ports.http }}{{ $_ := set $required "host" "its public host name" }}{{ end }}
{{- if not $.Values.genesis }}
{{- $problems = append $problems "set genesis to the genesis hash, as the service's `trust` command prints it" }}
{{- end }}
{{- end }}
{{- range $key, $meaning := $required }}
{{- if not (get $service $key) }}{{ $problems = append $problems (printf "set %s.%s to %s" $name $key $meaning) }}{{ end }}
{{- end }}
{{- if and $service.ports.http (not $.Values.trustedProxies) }}
{{- $problems = append $problems "set trustedProxies to the IP ranges of your ingress controller's pods" }}
{{- end }}
{{- with (include "strongroom.config" (dict "service" $service "values" $.Values) | fromToml).Error }}
{{- $problems = append $problems (printf "%s.config isn't valid TOML, or repeats a key or table that the chart sets: %s" $name .) }}
{{- end }}
{{- end }}
{{- with $problems }}{{ fail (printf "\n- %s\nSee docs/operate/kubernetes.md." (uniq . | join "\n- ")) }}{{ end }}
