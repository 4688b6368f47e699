apiVersion: batch/v1
kind: Job
metadata:
  name: {{ include "quorate.name" . }}-shrink
  labels: {{- include "quorate.labels" . | nindent 4 }}
  annotations:
    helm.sh/hook: pre-upgrade,pre-rollback
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
    helm.sh/hook-output-log-policy: hook-failed
spec:
  backoffLimit: 0
  template:
    metadata:
      # Not the labels of the peers, because the services and the disruption budget select those.
      labels:
        app.kubernetes.io/name: quorate-shrink
        app.kubernetes.io/instance: {{ .Release.Name | quote }}
    spec:
      restartPolicy: Never
      {{- include "quorate.pod" . | nindent 6 }}
      nodeSelector: {{ toJson .Values.servers.nodeSelector }}
      tolerations: {{ toJson .Values.servers.tolerations }}
      containers:
        - name: shrink
          {{- include "quorate.container" . | nindent 10 }}
          command: [node, --input-type=module, --eval, {{ .Files.Get "files/shrink.mjs" | replace "$" "$$" | quote }}]
          env:
            - { name: RELEASE, value: {{ include "quorate.name" . | quote }} }
            - { name: DOMAIN, value: {{ printf "%s.svc.%s" .Release.Namespace .Values.clusterDomain | quote }} }
            - { name: SERVERS, value: {{ quote .Values.servers.replicas }} }
            - { name: CLIENTS, value: {{ quote .Values.clients.replicas }} }
            - name: CLUSTER_CREDENTIALS
              valueFrom: { secretKeyRef: { name: {{ include "quorate.secret" . | quote }}, key: api-credentials } }
          resources:
            requests: { cpu: 50m, memory: 256Mi }
          terminationMessagePolicy: FallbackToLogsOnError
          volumeMounts:
            - { name: tmp, mountPath: /tmp }
      volumes:
        - { name: tmp, emptyDir: {} }
