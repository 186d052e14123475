{{- $external := .Values.external }}
{{- if and $external.api (not (and $external.domain .Values.tls.secretName)) }}
  {{- fail "external.api needs external.domain and tls.secretName: callers send tokens" }}
{{- end }}
{{- if and (not $external.domain) (or $external.sourceRanges $external.annotations $external.nodeAnnotations) }}
  {{- fail "set external.domain, or remove the other values of `external`" }}
{{- end }}
apiVersion: v1
kind: Service
metadata:
  name: {{ .Release.Name | quote }}
  labels: {{- include "quorate.labels" . | nindent 4 }}
spec:
  clusterIP: None
  # Nodes become ready only after they have found each other.
  publishNotReadyAddresses: true
  selector: {{- include "quorate.selector" . | nindent 4 }}
  ports:
    - {name: api, port: 8002, targetPort: api}
    - {name: peers, port: 7002, targetPort: peers}
{{- if .Values.sharedTokens }}
---
apiVersion: v1
kind: Service
metadata:
  name: {{ .Release.Name }}-api
  labels: {{- include "quorate.labels" . | nindent 4 }}
spec:
  selector: {{- include "quorate.selector" . | nindent 4 }}
  ports:
    - {name: api, port: 8002, targetPort: api}
{{- end }}
{{- if $external.domain }}
{{- range $number := until (int .Values.replicas) }}
{{- $pod := printf "%s-%d" $.Release.Name $number }}
{{- $own := dict }}
{{- if lt $number (len $external.nodeAnnotations) }}{{ $own = index $external.nodeAnnotations $number }}{{ end }}
{{- $hostname := dict "external-dns.alpha.kubernetes.io/hostname" (print $pod "." $external.domain) }}
---
apiVersion: v1
kind: Service
metadata:
  name: {{ $pod }}
  labels: {{- include "quorate.labels" $ | nindent 4 }}
  annotations: {{- merge (dict) $own $external.annotations $hostname | toYaml | nindent 4 }}
spec:
  type: LoadBalancer
  # Keeps the caller's address, which the audit log records.
  externalTrafficPolicy: Local
  publishNotReadyAddresses: true
  {{- with $external.sourceRanges }}
  loadBalancerSourceRanges: {{ toJson . }}
  {{- end }}
  selector:
    statefulset.kubernetes.io/pod-name: {{ $pod }}
  # No QUIC: many load balancers refuse TCP and UDP in one Service.
  ports:
    - {name: peers, port: 7002, targetPort: peers}
    {{- if $external.api }}
    - {name: api, port: 8002, targetPort: api}
    {{- end }}
{{- end }}
{{- end }}
