{{- define "torc.selector" -}}
app.kubernetes.io/name: torc
app.kubernetes.io/instance: {{ .Release.Name | quote }}
{{- end }}

{{- define "torc.labels" -}}
{{ include "torc.selector" . }}
app.kubernetes.io/managed-by: {{ .Release.Service }}
helm.sh/chart: {{ .Chart.Name }}-{{ .Chart.Version }}
{{- end }}

{{- /* The metadata of an object that is named as the release. */}}
{{- define "torc.metadata" -}}
name: {{ .Release.Name | quote }}
namespace: {{ .Release.Namespace | quote }}
labels:
  {{- include "torc.labels" . | nindent 2 }}
{{- end }}

{{- /* Neither the Services nor the disruption budget may select the rollout's pod. */}}
{{- define "torc.rollout.selector" -}}
app.kubernetes.io/name: torc-rollout
app.kubernetes.io/instance: {{ .Release.Name | quote }}
{{- end }}

{{- define "torc.rollout.metadata" -}}
name: {{ .Release.Name }}-rollout
namespace: {{ .Release.Namespace | quote }}
labels:
  {{- include "torc.labels" . | nindent 2 }}
{{- end }}
