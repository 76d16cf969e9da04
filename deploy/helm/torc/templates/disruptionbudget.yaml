apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  {{- include "torc.metadata" . | nindent 2 }}
spec:
  maxUnavailable: 1
  selector:
    matchLabels:
      {{- include "torc.selector" . | nindent 6 }}
