{{- $monitoring := .Values.monitoring }}
{{- $labels := merge (dict) $monitoring.labels (include "quorate.labels" . | fromYaml) | toYaml }}
{{- if $monitoring.tokenSecretName }}
apiVersion: monitoring.coreos.com/v1
kind: PodMonitor
metadata:
  name: {{ .Release.Name | quote }}
  labels: {{- $labels | nindent 4 }}
spec:
  jobLabel: app.kubernetes.io/name
  selector:
    matchLabels: {{- include "quorate.selector" . | nindent 6 }}
  # One for each pod, because each node has its own token and its own name in the certificate.
  podMetricsEndpoints:
    {{- range $number := until (int .Values.replicas) }}
    {{- $pod := printf "%s-%d" $.Release.Name $number }}
    - port: api
      scheme: {{ include "quorate.scheme" $ }}
      authorization:
        credentials: {name: {{ quote $monitoring.tokenSecretName }}, key: {{ $pod }}}
      {{- if $.Values.tls.secretName }}
      tlsConfig:
        serverName: {{ $pod }}.{{ ternary $.Values.external.domain (include "quorate.domain" $) $.Values.external.api }}
        {{- with $.Values.tls.authorityKey }}
        ca:
          secret: {name: {{ quote $.Values.tls.secretName }}, key: {{ quote . }}}
        {{- end }}
      {{- end }}
      relabelings:
        - {action: keep, sourceLabels: [__meta_kubernetes_pod_name], regex: {{ $pod }}}
        # The default, the pod's address, changes with each restart.
        - {action: replace, targetLabel: instance, replacement: {{ $pod }}.{{ $.Release.Namespace }}}
    {{- else }} []
    {{- end }}
{{- end }}
{{- with $monitoring.alerts }}
{{- if not (fromYaml .).groups }}
  {{- fail "monitoring.alerts must be the text of a rule file: --set-file monitoring.alerts=deploy/monitoring/alerts.yml" }}
{{- end }}
---
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  name: {{ $.Release.Name | quote }}
  labels: {{- $labels | nindent 4 }}
spec: {{- fromYaml . | toYaml | nindent 2 }}
{{- end }}
