{{- $spec := include "torc.nodes" . | trim }}
{{- $strategies := list "{type: RollingUpdate, rollingUpdate: {partition: 0}}" }}
{{- if include "torc.rollout.image" . }}
  {{- $strategies = list "{type: OnDelete, rollingUpdate: null}" }}
  {{- /*
  Kubernetes refuses OnDelete beside `rollingUpdate`, which it has added to a StatefulSet that had no strategy. A
  server-side apply, as Helm 4 makes it, removes only fields that it has set itself. So for that one upgrade the object
  comes twice: first with a partition that holds back every pod, and then without it.
  */}}
  {{- $live := lookup "apps/v1" "StatefulSet" .Release.Namespace .Release.Name }}
  {{- if dig "spec" "updateStrategy" "rollingUpdate" nil $live }}
    {{- range $live.metadata.managedFields }}
      {{- if eq .operation "Apply" }}
        {{- $strategies = list "{type: RollingUpdate, rollingUpdate: {partition: 1000000}}" (last $strategies) }}
      {{- end }}
    {{- end }}
  {{- end }}
{{- end }}
{{- range $strategies }}
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  {{- include "torc.metadata" $ | nindent 2 }}
  annotations:
    checksum/spec: {{ sha256sum $spec | quote }}
spec:
  updateStrategy: {{ . }}
  {{- $spec | nindent 2 }}
{{- end }}
