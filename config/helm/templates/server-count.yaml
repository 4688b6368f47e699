# The pods read this number when they start. In their template, a change of it would restart all servers.
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ include "quorate.name" . }}
  labels: {{- include "quorate.labels" . | nindent 4 }}
data:
  servers: {{ quote .Values.servers.replicas }}
