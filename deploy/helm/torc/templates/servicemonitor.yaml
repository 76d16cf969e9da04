{{- if .Values.serviceMonitor.enabled }}
{{- $monitor := .Values.serviceMonitor }}
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
metadata:
  {{- include "torc.metadata" . | nindent 2 }}
    {{- with $monitor.labels }}
    {{- toYaml . | nindent 4 }}
    {{- end }}
spec:
  selector:
    matchLabels:
      {{- include "torc.selector" . | nindent 6 }}
      app.kubernetes.io/component: nodes
  endpoints:
    - port: http
      interval: {{ $monitor.interval }}
      # The alert rules expect this job.
      relabelings:
        - {action: replace, targetLabel: job, replacement: torc}
      {{- if $monitor.secret }}
      scheme: https
      authorization:
        credentials: {name: {{ $monitor.secret | quote }}, key: key}
      tlsConfig:
        serverName: {{ .Release.Name }}.{{ .Release.Namespace }}.svc
        ca:
          secret: {name: {{ $monitor.secret | quote }}, key: ca.pem}
      {{- else if not (has "public_metrics" (.Values.config.allow | default list)) }}
      {{- fail "Prometheus would be refused: set serviceMonitor.secret, or put public_metrics in config.allow" }}
      {{- end }}
{{- end }}
