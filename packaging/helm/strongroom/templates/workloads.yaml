{{- range $name, $service := include "strongroom.services" . | fromYaml }}
{{- $context := dict "service" $service "values" $.Values }}
{{- $config := include "strongroom.config" $context }}
---
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ .fullName }}
  labels: {{ toJson .labels }}
data:
  {{ .file }}: |
    {{- $config | nindent 4 }}
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ .fullName }}
  labels: {{ toJson .labels }}
spec:
  serviceName: {{ .fullName }}
  selector:
    matchLabels: {{ toJson .labels }}
  # A standby is never ready, so the default policy would wait for it forever.
  podManagementPolicy: Parallel
  {{- if eq $name "server" }}
  replicas: {{ .replicas }}
  # A rolling update would wait for the standby too, and could stop the active server before the standby has caught up.
  updateStrategy: {type: OnDelete}
  {{- else }}
  replicas: 1
  {{- end }}
  template:
    metadata:
      labels: {{ toJson .labels }}
      annotations: {{ merge (dict "checksum/config" (sha256sum $config)) (.podAnnotations | default dict) | toJson }}
    spec:
      automountServiceAccountToken: false
      enableServiceLinks: false
      # A service drains its requests and writes a snapshot before it exits.
      terminationGracePeriodSeconds: 120
      imagePullSecrets: {{ toJson $.Values.imagePullSecrets }}
      hostAliases: {{ toJson $.Values.hostAliases }}
      nodeSelector: {{ .nodeSelector | default dict | toJson }}
      tolerations: {{ .tolerations | default list | toJson }}
      {{- if .affinity }}
      affinity: {{ toJson .affinity }}
      {{- else if eq $name "server" }}
      affinity:
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
            - weight: 100
              podAffinityTerm:
                topologyKey: kubernetes.io/hostname
                labelSelector:
                  matchLabels: {{ toJson .labels }}
      {{- end }}
      securityContext:
        runAsNonRoot: true
        runAsUser: 10001
        runAsGroup: 10001
        fsGroup: 10001
        # By default, each mount would open the private data directory to the group, and the service would refuse to start.
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile: {type: RuntimeDefault}
      {{- if eq $name "server" }}
      initContainers:
        - name: import-keys
          args: [keys, import, /etc/strongroom-keys]
          {{- include "strongroom.container" $context | nindent 10 }}
      {{- end }}
      containers:
        - name: {{ $name }}
          args: [run, --config, /etc/strongroom/{{ .file }}]
          {{- include "strongroom.container" $context | nindent 10 }}
          ports:
            {{- range $port, $number := .ports }}
            - {name: {{ $port }}, containerPort: {{ $number }}}
            {{- end }}
          {{- if eq $name "server" }}
          # /readyz also fails when the active server can't serve reads, and would then cut off freezes.
          # A hung server still accepts connections, so only this timeout takes it out of the Service.
          readinessProbe:
            httpGet: {path: /active, port: monitor}
            periodSeconds: 1
            timeoutSeconds: 2
          {{- else if .ports.http }}
          # A stale service must stay reachable, to tell its callers why it refuses them.
          readinessProbe:
            tcpSocket: {port: http}
            periodSeconds: 1
          {{- else }}
          readinessProbe:
            httpGet: {path: /readyz, port: monitor}
            periodSeconds: 5
          {{- end }}
          # This responds during a replay of any length, so no startup probe has to guess one.
          livenessProbe:
            httpGet: {path: /healthz, port: monitor}
            timeoutSeconds: 5
            failureThreshold: 6
      volumes:
        - name: config
          projected:
            defaultMode: 288 # 0440
            sources:
              {{- range .secrets }}
              - secret: {name: {{ quote . }}}
              {{- end }}
              # Last, so that it replaces the unadapted file in a Secret that was made from a whole directory.
              - configMap: {name: {{ .fullName }}}
        - name: keys
          secret: {secretName: {{ quote .keySecret }}, defaultMode: 288}
        - name: tmp
          emptyDir: {}
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        {{- with .storage.className }}
        storageClassName: {{ quote . }}
        {{- end }}
        resources:
          requests: {storage: {{ quote .storage.size }}}
{{- if .ports.http }}
---
apiVersion: v1
kind: Service
metadata:
  name: {{ .fullName }}
  labels: {{ toJson .labels }}
spec:
  selector: {{ toJson .labels }}
  ports:
    - {name: http, port: {{ .ports.http }}, targetPort: http}
{{- end }}
{{- end }}
