{{- /* `helm upgrade --reuse-values` lacks the values that were added since the installation, so each of those may be missing. */ -}}
# The API and the gateway of all peers that are ready.
apiVersion: v1
kind: Service
metadata:
  name: {{ include "quorate.name" . }}
  labels: {{- include "quorate.labels" . | nindent 4 }}
  annotations: {{ toJson ((.Values.service).annotations | default dict) }}
spec:
  type: {{ (.Values.service).type | default "ClusterIP" }}
  selector: {{- include "quorate.labels" . | nindent 4 }}
  ports:
    - { name: api, port: 9094, targetPort: api }
    {{- if .Values.gateway }}
    - { name: gateway, port: 8080, targetPort: gateway }
    {{- end }}
{{- if .Values.gateway }}
---
# The gateway of all peers. They serve content without a majority too, although none of them is ready then.
apiVersion: v1
kind: Service
metadata:
  name: {{ include "quorate.name" . }}-gateway
  labels: {{- include "quorate.labels" . | nindent 4 }}
  annotations: {{ toJson ((.Values.gatewayService).annotations | default dict) }}
spec:
  type: {{ (.Values.gatewayService).type | default "ClusterIP" }}
  publishNotReadyAddresses: true
  selector: {{- include "quorate.labels" . | nindent 4 }}
  ports:
    - { name: gateway, port: 8080, targetPort: gateway }
{{- end }}
