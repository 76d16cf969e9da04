# For clients: any node that is ready.
apiVersion: v1
kind: Service
metadata:
  {{- include "torc.metadata" . | nindent 2 }}
spec:
  selector:
    {{- include "torc.selector" . | nindent 4 }}
  ports:
    - {name: http, port: 7002, targetPort: http}
    - {name: redis, port: 7003, targetPort: redis}
    - {name: dynamodb, port: 7004, targetPort: dynamodb}
    {{- if (.Values.config.memcached).bucket }}
    - {name: memcached, port: 7005, targetPort: memcached}
    {{- end }}
    {{- range include "torc.etcd.ports" . | splitList " " | compact }}
    - {name: etcd-{{ . }}, port: {{ . }}, targetPort: etcd-{{ . }}}
    {{- end }}
---
# Gives each node its DNS name. No node is ready before it has found the others by theirs.
apiVersion: v1
kind: Service
metadata:
  name: {{ .Release.Name }}-nodes
  namespace: {{ .Release.Namespace | quote }}
  labels:
    {{- include "torc.labels" . | nindent 4 }}
    app.kubernetes.io/component: nodes
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector:
    {{- include "torc.selector" . | nindent 4 }}
  ports:
    - {name: peer, port: 7001, targetPort: peer}
    - {name: http, port: 7002, targetPort: http}
    - {name: redis, port: 7003, targetPort: redis}
    - {name: dynamodb, port: 7004, targetPort: dynamodb}
    {{- if (.Values.config.memcached).bucket }}
    - {name: memcached, port: 7005, targetPort: memcached}
    {{- end }}
    {{- range include "torc.etcd.ports" . | splitList " " | compact }}
    - {name: etcd-{{ . }}, port: {{ . }}, targetPort: etcd-{{ . }}}
    {{- end }}
