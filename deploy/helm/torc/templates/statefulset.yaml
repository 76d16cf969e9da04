{{- $secrets := dict }}
{{- range $value, $name := .Values.secrets }}
  {{- if $name }}
    {{- $_ := set $secrets (kebabcase $value) $name }}
  {{- end }}
{{- end -}}
apiVersion: apps/v1
kind: StatefulSet
metadata:
  {{- include "torc.metadata" . | nindent 2 }}
spec:
  {{- if not .Values.autoscaling }}
  replicas: {{ int .Values.replicas }}
  {{- end }}
  serviceName: {{ .Release.Name }}-nodes
  # Founders wait for one another. Updates still replace one pod at a time.
  podManagementPolicy: Parallel
  # Time for a restarted node to get its hints before the next one stops.
  minReadySeconds: 10
  persistentVolumeClaimRetentionPolicy: {whenDeleted: Retain, whenScaled: Retain}
  selector:
    matchLabels:
      {{- include "torc.selector" . | nindent 6 }}
  template:
    metadata:
      labels:
        {{- include "torc.selector" . | nindent 8 }}
      annotations:
        checksum/config: {{ include "torc.config" . | sha256sum | quote }}
        {{- with .Values.podAnnotations }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
    spec:
      serviceAccountName: {{ .Release.Name | quote }}
      automountServiceAccountToken: {{ not (empty .Values.autoscaling) }}
      # A Service called torc would set variables that begin with TORC_.
      enableServiceLinks: false
      terminationGracePeriodSeconds: 30
      securityContext:
        runAsNonRoot: true
        runAsUser: 65532
        runAsGroup: 65532
        fsGroup: 65532
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile: {type: RuntimeDefault}
      {{- range $field := list "imagePullSecrets" "nodeSelector" "tolerations" "affinity" }}
      {{- with get $.Values $field }}
      {{ $field }}:
        {{- toYaml . | nindent 8 }}
      {{- end }}
      {{- end }}
      {{- if not .Values.affinity }}
      affinity:
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
            - weight: 100
              podAffinityTerm:
                topologyKey: kubernetes.io/hostname
                labelSelector:
                  matchLabels:
                    {{- include "torc.selector" . | nindent 20 }}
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
            # The image sets this variable, which would override the file.
            - name: TORC_REDIS
              value: {{ .Values.config.redis | default "available" | quote }}
          ports:
            - {name: peer, containerPort: 7001}
            - {name: http, containerPort: 7002}
            - {name: redis, containerPort: 7003}
            - {name: dynamodb, containerPort: 7004}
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
            {{- toYaml .Values.resources | nindent 12 }}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          # Without subPath, so that a changed Secret arrives.
          volumeMounts:
            - {name: data, mountPath: /var/lib/torc}
            - {name: tmp, mountPath: /tmp}
            - {name: config, mountPath: /etc/torc/config, readOnly: true}
            {{- range $volume, $_ := $secrets }}
            - {name: {{ $volume }}, mountPath: /etc/torc/{{ $volume }}, readOnly: true}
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
