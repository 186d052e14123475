{{- $scheme := upper (include "quorate.scheme" .) }}
{{- if and .Values.tls.authorityKey (not .Values.tls.secretName) }}
  {{- fail "tls.authorityKey needs tls.secretName" }}
{{- end }}
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ .Release.Name | quote }}
  labels: {{- include "quorate.labels" . | nindent 4 }}
spec:
  replicas: {{ int .Values.replicas }}
  serviceName: {{ .Release.Name | quote }}
  # No node is ready without a quorum, so starting one after the other would never get past the first.
  podManagementPolicy: Parallel
  # An update goes on only after a pod has been ready for longer than one without a quorum can be, however slow its
  # start: for the 17 s that the readiness probe explains, and for the two probes that must then fail.
  minReadySeconds: 30
  selector:
    matchLabels: {{- include "quorate.selector" . | nindent 6 }}
  template:
    metadata:
      labels:
        {{- merge (include "quorate.labels" . | fromYaml) .Values.podLabels | toYaml | nindent 8 }}
      annotations:
        # Unlike a ConfigMap, this changes with the rolling update: a wrong setting reaches one pod only.
        quorate/settings: {{ include "quorate.settings" (dict "prefix" "" "table" .Values.settings) | quote }}
        {{- with .Values.podAnnotations }}{{ toYaml . | nindent 8 }}{{ end }}
    spec:
      # A node commits its states, so that its next start is short. It ends by itself within this time.
      terminationGracePeriodSeconds: 60
      automountServiceAccountToken: false
      # A Service named quorate would add variables QUORATE_*, which the node reads as settings.
      enableServiceLinks: false
      securityContext:
        runAsNonRoot: true
        runAsUser: 65532
        runAsGroup: 65532
        fsGroup: 65532
        # Otherwise each start opens all files of the volume to the group.
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile: {type: RuntimeDefault}
      containers:
        - name: quorate
          image: "{{ required "set image.repository to the repository to which you have pushed the image" .Values.image.repository }}:{{ default .Chart.AppVersion .Values.image.tag }}"
          imagePullPolicy: {{ .Values.image.pullPolicy }}
          args: [node, run, --config, /etc/quorate/settings/quorate.toml]
          env: {{- include "quorate.env" . | nindent 12 }}
          ports:
            - {name: api, containerPort: 8002}
            - {name: peers, containerPort: 7002}
            - {name: peers-quic, containerPort: 7002, protocol: UDP}
          # /livez answers once the keystore is open, however long the ledgers take, and ignores the groups.
          startupProbe:
            httpGet: {path: /livez, port: api, scheme: {{ $scheme }}}
            periodSeconds: 2
            timeoutSeconds: 2
            failureThreshold: 90
          livenessProbe:
            httpGet: {path: /livez, port: api, scheme: {{ $scheme }}}
            periodSeconds: 10
            timeoutSeconds: 5
            failureThreshold: 6
          # A node that reaches no other voter answers 200 for 17 s after it has opened its groups, and such a pod must
          # not let a drain go on. A kubelet may probe an unready pod at any time, so only the delay is a guaranteed
          # wait. The six answers usually take 25 s more, which covers a node that opens its ledgers slowly.
          readinessProbe:
            httpGet: {path: /readyz, port: api, scheme: {{ $scheme }}}
            initialDelaySeconds: 25
            periodSeconds: 5
            timeoutSeconds: 5
            successThreshold: 6
            failureThreshold: 2
          terminationMessagePolicy: FallbackToLogsOnError
          securityContext:
            readOnlyRootFilesystem: true
            allowPrivilegeEscalation: false
            capabilities: {drop: [ALL]}
          resources: {{- toYaml .Values.resources | nindent 12 }}
          volumeMounts:
            - {name: data, mountPath: /var/lib/quorate}
            - {name: tmp, mountPath: /tmp}
            - {name: settings, mountPath: /etc/quorate/settings, readOnly: true}
            - {name: secret, mountPath: /etc/quorate/secret, readOnly: true}
            {{- if .Values.tls.secretName }}
            - {name: tls, mountPath: /etc/quorate/tls, readOnly: true}
            {{- end }}
            {{- with .Values.extraVolumeMounts }}{{ toYaml . | nindent 12 }}{{ end }}
        {{- with .Values.extraContainers }}{{ toYaml . | nindent 8 }}{{ end }}
      volumes:
        # TMPDIR. Temporary files can be as large as a ledger, so they get neither memory nor the ledger's volume.
        - name: tmp
          emptyDir: {}
        - name: settings
          downwardAPI:
            items:
              - path: quorate.toml
                fieldRef: {fieldPath: "metadata.annotations['quorate/settings']"}
        - name: secret
          secret:
            secretName: {{ required "set secretName to a Secret with the key `password`" .Values.secretName | quote }}
            defaultMode: 288 # 0440
            items: [{key: password, path: password}]
        {{- with .Values.tls.secretName }}
        - name: tls
          secret:
            secretName: {{ quote . }}
            defaultMode: 288
            items:
              - {key: tls.crt, path: tls.crt}
              - {key: tls.key, path: tls.key}
              {{- with $.Values.tls.authorityKey }}
              - {key: {{ quote . }}, path: authority.pem}
              {{- end }}
        {{- end }}
        {{- with .Values.extraVolumes }}{{ toYaml . | nindent 8 }}{{ end }}
      affinity:
        {{- if .Values.affinity }}{{ toYaml .Values.affinity | nindent 8 }}{{ else }}
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
            - weight: 100
              podAffinityTerm:
                topologyKey: kubernetes.io/hostname
                labelSelector:
                  matchLabels: {{- include "quorate.selector" . | nindent 20 }}
        {{- end }}
      {{- range $key := list "nodeSelector" "tolerations" "topologySpreadConstraints" "priorityClassName" "serviceAccountName" }}
      {{- with get $.Values $key }}
      {{ $key }}: {{ toJson . }}
      {{- end }}
      {{- end }}
      {{- with .Values.image.pullSecrets }}
      imagePullSecrets:
        {{- range . }}
        - name: {{ quote . }}
        {{- end }}
      {{- end }}
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        {{- with .Values.storage.className }}
        storageClassName: {{ quote . }}
        {{- end }}
        resources:
          requests:
            storage: {{ .Values.storage.size }}
