{{- /* The pod that replaces the nodes' outdated pods. The nodes themselves get none of its rights. */}}
{{- with $image := include "torc.rollout.image" . }}
{{- $name := printf "%s-rollout" $.Release.Name }}
{{- $nodes := until (int (max 64 $.Values.replicas ($.Values.autoscaling).max)) }}
apiVersion: v1
kind: ServiceAccount
metadata:
  {{- include "torc.rollout.metadata" $ | nindent 2 }}
automountServiceAccountToken: false
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  {{- include "torc.rollout.metadata" $ | nindent 2 }}
rules:
  - apiGroups: [apps]
    resources: [statefulsets]
    resourceNames: [{{ $.Release.Name | quote }}]
    verbs: [get]
  {{- $verbs := dict "pods" "get, delete" "pods/exec" "get, create" "pods/eviction" "create" }}
  {{- range $resource, $allowed := $verbs }}
  - apiGroups: [""]
    resources: [{{ $resource }}]
    resourceNames: [{{ range $nodes }}{{ $.Release.Name }}-{{ . }}, {{ end }}]
    verbs: [{{ $allowed }}]
  {{- end }}
  - apiGroups: [""]
    resources: [events]
    verbs: [create]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  {{- include "torc.rollout.metadata" $ | nindent 2 }}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: {{ $name }}}
subjects:
  - {kind: ServiceAccount, name: {{ $name }}, namespace: {{ $.Release.Namespace | quote }}}
---
apiVersion: apps/v1
kind: Deployment
metadata:
  {{- include "torc.rollout.metadata" $ | nindent 2 }}
spec:
  replicas: 1
  # The new pod must not wait for the old one, whose machine may be lost. Only one of them has the right checksum.
  strategy:
    type: RollingUpdate
    rollingUpdate: {maxSurge: 1, maxUnavailable: 0}
  # This value means no deadline: the pod is ready only when all nodes are replaced, however many there are.
  progressDeadlineSeconds: 2147483647
  selector:
    matchLabels:
      {{- include "torc.rollout.selector" $ | nindent 6 }}
  template:
    metadata:
      labels:
        {{- include "torc.rollout.selector" $ | nindent 8 }}
    spec:
      serviceAccountName: {{ $name }}
      automountServiceAccountToken: true
      enableServiceLinks: false
      {{- include "torc.pod" $ | nindent 6 }}
      {{- with ($.Values.affinity).nodeAffinity }}
      affinity:
        nodeAffinity:
          {{- toYaml . | nindent 10 }}
      {{- end }}
      containers:
        - name: rollout
          image: {{ $image | quote }}
          args:
            - rollout
            - statefulset/{{ $.Release.Name }}
            - --checksum={{ include "torc.nodes" $ | trim | sha256sum }}
          ports:
            - {name: probe, containerPort: 7002}
          readinessProbe:
            httpGet: {path: /readyz, port: probe}
            periodSeconds: 2
            timeoutSeconds: 5
            failureThreshold: 1
          resources:
            {{- with ($.Values.rollout).resources }}
            {{- toYaml . | nindent 12 }}
            {{- else }}
            requests: {cpu: 10m, memory: 64Mi}
            limits: {memory: 64Mi}
            {{- end }}
          {{- include "torc.container" $ | nindent 10 }}
{{- end }}
