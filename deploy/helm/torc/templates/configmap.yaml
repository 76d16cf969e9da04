apiVersion: v1
kind: ConfigMap
metadata:
  {{- include "torc.metadata" . | nindent 2 }}
data:
  torc.toml: |
    {{- include "torc.config" . | trim | nindent 4 }}
