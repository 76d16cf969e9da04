{{- /* What the nodes' pods and the rollout's pod have in common. */}}
{{- define "torc.pod" -}}
securityContext:
  runAsNonRoot: true
  {{- if not .Values.platformUid }}
  runAsUser: 65532
  runAsGroup: 65532
  fsGroup: 65532
  {{- end }}
  fsGroupChangePolicy: OnRootMismatch
  seccompProfile: {type: RuntimeDefault}
{{- range $field := list "imagePullSecrets" "nodeSelector" "tolerations" }}
{{- with get $.Values $field }}
{{ $field }}:
  {{- toYaml . | nindent 2 }}
{{- end }}
{{- end }}
{{- end }}

{{- /* What their containers have in common. */}}
{{- define "torc.container" -}}
securityContext:
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  capabilities: {drop: [ALL]}
{{- end }}

{{- /* The image that runs `torc rollout`, or nothing if Kubernetes is to replace the pods. */}}
{{- define "torc.rollout.image" -}}
{{- $rollout := .Values.rollout | default dict }}
{{- if dig "enabled" true $rollout }}
  {{- $rollout.image | default .Values.image }}
{{- end }}
{{- end }}
