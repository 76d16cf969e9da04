{{- /* The StatefulSet's spec, but for its update strategy. */}}
{{- define "torc.nodes" -}}
{{- $secrets := dict }}
{{- range $value, $name := .Values.secrets }}
  {{- if $name }}
    {{- $_ := set $secrets (kebabcase $value) $name }}
  {{- end }}
{{- end }}
{{- if not .Values.autoscaling }}
replicas: {{ int .Values.replicas }}
{{- end }}
serviceName: {{ .Release.Name }}-nodes
# Founders wait for one another.
podManagementPolicy: Parallel
# Time for a restarted node to get its hints before the next one stops.
minReadySeconds: 10
persistentVolumeClaimRetentionPolicy: {whenDeleted: Retain, whenScaled: Retain}
selector:
  matchLabels:
    {{- include "torc.selector" . | nindent 4 }}
template:
  metadata:
    labels:
      {{- include "torc.selector" . | nindent 6 }}
    annotations:
      checksum/config: {{ include "torc.config" . | sha256sum | quote }}
      {{- /* A cloud's webhook reads the account's annotations only when a pod is created. */}}
      {{- with (.Values.serviceAccount).annotations }}
      checksum/account: {{ toJson . | sha256sum | quote }}
      {{- end }}
      {{- with .Values.podAnnotations }}
      {{- toYaml . | nindent 6 }}
      {{- end }}
  spec:
    serviceAccountName: {{ .Release.Name | quote }}
    automountServiceAccountToken: {{ not (empty .Values.autoscaling) }}
    # A Service called torc would set variables that begin with TORC_.
    enableServiceLinks: false
    terminationGracePeriodSeconds: 30
    {{- include "torc.pod" . | nindent 4 }}
    {{- with .Values.affinity }}
    affinity:
      {{- toYaml . | nindent 6 }}
    {{- else }}
    affinity:
      podAntiAffinity:
        preferredDuringSchedulingIgnoredDuringExecution:
          - weight: 100
            podAffinityTerm:
              topologyKey: kubernetes.io/hostname
              labelSelector:
                matchLabels:
                  {{- include "torc.selector" . | nindent 18 }}
    {{- end }}
    containers:
      - name: torc
        image: {{ required "set image to the name under which you pushed torc-image.tar" .Values.image | quote }}
        args: [serve, --config, /etc/torc/config/torc.toml]
        env:
          - name: TORC_NAME
            valueFrom:
              fieldRef: {fieldPath: metadata.name}
          - name: TORC_ADVERTISE
            value: $(TORC_NAME).{{ include "torc.domain" . }}
          {{- if .Values.upgradeHold }}
          - name: TORC_UPGRADE_HOLD
            value: "true"
          {{- end }}
          {{- range .Values.extraEnv }}
          {{- $setting := .name | trimPrefix "TORC_" | lower }}
          {{- $taken := append (include "torc.fixed" $ | splitList " ") "addr" }}
          {{- if and (hasPrefix "TORC_" .name) (has $setting $taken) }}
            {{- fail (printf "extraEnv can't set %s: the chart names, addresses and secures the nodes" .name) }}
          {{- end }}
          - {{ toJson . }}
          {{- end }}
        ports:
          - {name: peer, containerPort: 7001}
          - {name: http, containerPort: 7002}
          - {name: redis, containerPort: 7003}
          - {name: dynamodb, containerPort: 7004}
          {{- if (.Values.config.memcached).bucket }}
          - {name: memcached, containerPort: 7005}
          {{- end }}
          {{- range include "torc.etcd.ports" . | splitList " " | compact }}
          - {name: etcd-{{ . }}, containerPort: {{ . }}}
          {{- end }}
        # /healthz depends on no other node. A restart does not cure a slow disk, so both probes are patient.
        startupProbe:
          httpGet: {path: /healthz, port: http}
          periodSeconds: 2
          failureThreshold: 1800
        livenessProbe:
          httpGet: {path: /healthz, port: http}
          periodSeconds: 10
          timeoutSeconds: 5
          failureThreshold: 30
        readinessProbe:
          httpGet: {path: /readyz, port: http}
          periodSeconds: 2
          timeoutSeconds: 5
        resources:
          {{- toYaml .Values.resources | nindent 10 }}
        {{- include "torc.container" . | nindent 8 }}
        # Without subPath, so that a changed Secret arrives.
        volumeMounts:
          - {name: data, mountPath: /var/lib/torc}
          - {name: tmp, mountPath: /tmp}
          - {name: config, mountPath: /etc/torc/config, readOnly: true}
          {{- range $volume, $_ := $secrets }}
          - {name: {{ $volume }}, mountPath: /etc/torc/{{ $volume }}, readOnly: true}
          {{- end }}
          {{- range .Values.extraVolumeMounts }}
          - {{ toJson . }}
          {{- end }}
    volumes:
      - name: tmp
        emptyDir: {}
      - name: config
        configMap: {name: {{ .Release.Name | quote }}}
      {{- range $volume, $name := $secrets }}
      - name: {{ $volume }}
        secret: {secretName: {{ $name | quote }}, defaultMode: 288} # 0440
      {{- end }}
      {{- range .Values.extraVolumes }}
      {{- /* Kubernetes would silently prefer the claim to another volume called data. */}}
      {{- if or (has .name (list "data" "tmp" "config")) (hasKey $secrets .name) }}
        {{- fail (printf "extraVolumes can't have the name %s: the chart has such a volume" .name) }}
      {{- end }}
      - {{ toJson . }}
      {{- end }}
volumeClaimTemplates:
  - metadata:
      name: data
    spec:
      accessModes: [ReadWriteOnce]
      {{- with .Values.storage.className }}
      storageClassName: {{ . | quote }}
      {{- end }}
      resources:
        requests:
          storage: {{ .Values.storage.size | quote }}
{{- end }}
