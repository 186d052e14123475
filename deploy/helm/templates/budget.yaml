apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ .Release.Name | quote }}
  labels: {{- include "quorate.labels" . | nindent 4 }}
spec:
  maxUnavailable: {{ include "quorate.maxUnavailable" . }}
  # Without a quorum no pod is ready, and the group needs just those that still run.
  unhealthyPodEvictionPolicy: IfHealthyBudget
  selector:
    matchLabels: {{- include "quorate.selector" . | nindent 6 }}
