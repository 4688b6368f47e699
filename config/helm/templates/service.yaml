# The API and the gateway of all peers that are ready.
apiVersion: v1
kind: Service
metadata:
  name: {{ include "quorate.name" . }}
  labels: {{- include "quorate.labels" . | nindent 4 }}
spec:
  selector: {{- include "quorate.labels" . | nindent 4 }}
  ports:
    - { name: api, port: 9094, targetPort: api }
    {{- if .Values.gateway }}
    - { name: gateway, port: 8080, targetPort: gateway }
    {{- end }}
