apiVersion: v1
kind: ServiceAccount
metadata:
  {{- include "torc.metadata" . | nindent 2 }}
  {{- with (.Values.serviceAccount).annotations }}
  annotations:
    {{- toYaml . | nindent 4 }}
  {{- end }}
automountServiceAccountToken: false
{{- if .Values.autoscaling }}
{{- /* A Role knows no patterns. It names more nodes than `max`, since a cluster may be above that and drain. */}}
{{- $nodes := until (int (max 64 .Values.autoscaling.max)) }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  {{- include "torc.metadata" . | nindent 2 }}
rules:
  - apiGroups: [apps]
    resources: [statefulsets/scale]
    resourceNames: [{{ .Release.Name | quote }}]
    verbs: [get, patch]
  - apiGroups: [""]
    resources: [pods]
    resourceNames: [{{ range $nodes }}{{ $.Release.Name }}-{{ . }}, {{ end }}]
    verbs: [get]
  - apiGroups: [""]
    resources: [persistentvolumeclaims]
    resourceNames: [{{ range $nodes }}data-{{ $.Release.Name }}-{{ . }}, {{ end }}]
    verbs: [get, delete]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  {{- include "torc.metadata" . | nindent 2 }}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: {{ .Release.Name | quote }}}
subjects:
  - {kind: ServiceAccount, name: {{ .Release.Name | quote }}, namespace: {{ .Release.Namespace | quote }}}
{{- end }}
