{{- /* values.schema.json checks names and formats. Missing values are reported here, where a message can say what to do. */ -}}
{{- $problems := list }}
{{- $services := include "strongroom.services" . | fromYaml }}
{{- if not $services }}
{{- $problems = append $problems "pass a service's configuration file, such as --set-file server.config=/etc/strongroom/strongroom.toml" }}
{{- end }}
{{- if and .Values.ingress.enabled (not .Values.ingress.tlsSecret) }}
{{- $problems = append $problems "set ingress.tlsSecret to the Secret with the hosts' certificate" }}
{{- end }}
{{- range $name, $service := $services }}
{{- $config := fromToml .config }}
{{- if not .image }}
{{- $problems = append $problems (printf "set %s.image to the image of strongroom-%s in your registry" $name $name) }}
{{- end }}
{{- if and .ports.http (not $.Values.trustedProxies) }}
{{- $problems = append $problems "set trustedProxies to the IP ranges of your ingress controller's pods" }}
{{- end }}
{{- if $config.Error }}
{{- $problems = append $problems (printf "%s.config isn't valid TOML, so pass the file with --set-file: %s" $name $config.Error) }}
{{- continue }}
{{- end }}
{{- if and .ports.http (not .host) }}
{{- $problems = append $problems (printf "%s.config has no HTTPS `origin` under [%s]: pass --origin to `init`, or set it there" $name .site) }}
{{- end }}
{{- $database := dig "log_store" "location" "" $config }}
{{- if eq $name "server" }}
{{- if not (regexMatch "^postgres(ql)?://[^:@/]+@" $database) }}
{{- $problems = append $problems "server.config needs a PostgreSQL URL without a password, because no other backend supports a standby: pass --database to `init`" }}
{{- end }}
{{- else if not $config.genesis }}
{{- $problems = append $problems (printf "%s.config names no log yet: run `strongroom-%s trust` first" $name $name) }}
{{- end }}
{{- $addresses := list $database ($config.server | default "") }}
{{- range $config.nodes }}{{ $addresses = append $addresses .url }}{{ end }}
{{- range $config.signers }}{{ $addresses = append $addresses .address }}{{ end }}
{{- range $addresses }}
{{- with regexFind "(^|//|@)(localhost|127\\.[0-9.]+|\\[::1\\])([:/]|$)" . | trimAll "/@:" }}
{{- $problems = append $problems (printf "%s.config connects to %s, which in a pod is the pod itself: use an address that the cluster can reach" $name .) }}
{{- end }}
{{- end }}
{{- end }}
{{- with $problems }}{{ fail (printf "\n- %s\nSee docs/operate/kubernetes.md." (uniq . | join "\n- ")) }}{{ end }}
