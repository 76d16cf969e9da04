{{- /* What follows a pod's name in its DNS name. */}}
{{- define "torc.domain" -}}
{{ .Release.Name }}-nodes.{{ .Release.Namespace }}.svc.{{ .Values.clusterDomain }}
{{- end }}

{{- /* A value as TOML. Helm's toToml writes whole numbers from a values file as floats. */}}
{{- define "torc.toml" -}}
{{- $parts := list }}
{{- if kindIs "map" . }}
  {{- range $key, $value := . }}
    {{- $parts = append $parts (printf "%s = %s" (toJson $key) (include "torc.toml" $value)) }}
  {{- end }}
  {{- printf "{ %s }" (join ", " $parts) }}
{{- else if kindIs "slice" . }}
  {{- range . }}
    {{- $parts = append $parts (include "torc.toml" .) }}
  {{- end }}
  {{- printf "[%s]" (join ", " $parts) }}
{{- else }}
  {{- toJson . }}
{{- end }}
{{- end }}

{{- /* The settings that only the chart may make. */}}
{{- define "torc.fixed" -}}
name advertise host base_port dir admin_socket join members insecure
{{- end }}

{{- /* The numbers of the ports that serve etcd's API, with spaces between them. */}}
{{- define "torc.etcd.ports" -}}
{{- range (.Values.config.etcd).ports }} {{ splitList "=" . | first | trim | int }}{{ end }}
{{- end }}

{{- /* torc.toml, the same for all nodes. */}}
{{- define "torc.config" -}}
{{- $name := .Release.Name }}
{{- $secrets := .Values.secrets }}
{{- $config := deepCopy .Values.config }}
{{- range include "torc.fixed" . | splitList " " }}
  {{- if hasKey $config . }}
    {{- fail (printf "config.%s can't be set: the chart names, addresses and secures the nodes" .) }}
  {{- end }}
{{- end }}
{{- if hasKey $config "upgrade_hold" }}
  {{- fail "config.upgrade_hold is set by the chart: set upgradeHold" }}
{{- end }}
{{- $config = merge $config (dict "cluster" $name "tls" dict) }}

{{- /* The founders. Growing does not change this list, and so restarts no node. */}}
{{- $join := list }}
{{- range until (int (.Values.autoscaling.min | default (min 3 .Values.replicas))) }}
  {{- $join = append $join (printf "%s-%d.%s:7001" $name . (include "torc.domain" $)) }}
{{- end }}
{{- $_ := set $config "join" $join }}

{{- $service := printf "%s.%s" $name .Release.Namespace }}
{{- $names := list $name $service (printf "%s.svc" $service) (printf "%s.svc.%s" $service .Values.clusterDomain) }}
{{- $_ = set $config.tls "names" (concat $names ($config.tls.names | default list)) }}

{{- if $secrets.token }}
  {{- $_ = set $config "token_file" "/etc/torc/token/token" }}
{{- else if not $secrets.peerTls }}
  {{- fail "set secrets.token or secrets.peerTls: nodes need one of them to trust one another" }}
{{- end }}
{{- if $secrets.password }}
  {{- $_ = set $config "password_file" "/etc/torc/password/password" }}
{{- end }}
{{- if $secrets.tls }}
  {{- $_ = set $config.tls "cert_file" "/etc/torc/tls/tls.crt" }}
  {{- $_ = set $config.tls "key_file" "/etc/torc/tls/tls.key" }}
{{- end }}
{{- if $secrets.peerTls }}
  {{- $_ = required "secrets.peerTls needs config.tls.peer_name, a DNS name in its certificate" $config.tls.peer_name }}
  {{- $_ = set $config.tls "peer_ca_file" "/etc/torc/peer-tls/ca.crt" }}
  {{- $_ = set $config.tls "peer_cert_file" "/etc/torc/peer-tls/tls.crt" }}
  {{- $_ = set $config.tls "peer_key_file" "/etc/torc/peer-tls/tls.key" }}
{{- end }}

{{- $files := dict "backupKey" (list "key_file" "key") "backupCa" (list "ca_file" "ca.crt") }}
{{- $_ = set $files "backupCredentials" (list "credentials_file" "credentials") }}
{{- range $value, $file := $files }}
  {{- if get $secrets $value }}
    {{- $_ = required (printf "secrets.%s needs config.backup.to, the backups' target" $value) ($config.backup).to }}
    {{- $_ = set $config.backup (first $file) (printf "/etc/torc/%s/%s" (kebabcase $value) (last $file)) }}
  {{- end }}
{{- end }}

{{- if $secrets.etcdClientCa }}
  {{- $_ = required "secrets.etcdClientCa needs config.etcd.ports, such as [2379=k8s]" ($config.etcd).ports }}
  {{- $_ = set $config.etcd "client_ca_file" "/etc/torc/etcd-client-ca/ca.crt" }}
{{- end }}

{{- with .Values.autoscaling }}
  {{- if gt (int .min) (int .max) }}
    {{- fail "autoscaling.min is above autoscaling.max" }}
  {{- end }}
  {{- $scaling := dict "mode" "apply" "min" .min "max" .max "kubernetes" (printf "statefulset/%s" $name) }}
  {{- $_ = set $config "scaling" (merge $scaling ($config.scaling | default dict)) }}
{{- end }}

{{- range $key, $value := $config }}
{{ $key }} = {{ include "torc.toml" $value }}
{{- end }}
{{- end }}
