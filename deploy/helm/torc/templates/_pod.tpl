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

{{- /*
The image that runs `torc rollout`, or nothing if Kubernetes is to replace the pods. Releases before 0.4.0 lack that
command, and `--reuse-values` keeps their image. It also leaves out all values that a later chart has added.
*/}}
{{- define "torc.rollout.image" -}}
{{- $rollout := .Values.rollout | default dict }}
{{- $image := $rollout.image | default .Values.image }}
{{- /* A tag need not tell the release. An image that ran under the earlier chart, and stays, is taken for an old one. */}}
{{- $live := (lookup "apps/v1" "StatefulSet" .Release.Namespace .Release.Name).spec | default dict }}
{{- $ran := dig "template" "spec" "containers" (list dict) $live | first }}
{{- $stays := and (not .Values.rollout) (eq (get $ran "image") $image) (ne (dig "updateStrategy" "type" "" $live) "OnDelete") }}
{{- if and (dig "enabled" true $rollout) (not $stays) (not (regexMatch `:v?0\.[1-3]\.\d+(-(amd|arm)64)?(@.*)?$` $image)) }}
  {{- $image }}
{{- end }}
{{- end }}
