{{- with .Values.ingress }}
{{- if or .apiHost .gatewayHost }}
{{- if and .gatewayHost (not $.Values.gateway) }}{{ fail "ingress.gatewayHost needs gateway=true" }}{{ end }}
{{- if eq (.apiHost | default "") (.gatewayHost | default "") }}{{ fail "ingress.apiHost and ingress.gatewayHost must differ, because the gateway serves pages that could use the API" }}{{ end }}
apiVersion: networking.k8s.io/v1
kind: Ingress
metadata:
  name: {{ include "quorate.name" $ }}
  labels: {{- include "quorate.labels" $ | nindent 4 }}
  annotations: {{ toJson (.annotations | default dict) }}
spec:
  {{- with .className }}
  ingressClassName: {{ quote . }}
  {{- end }}
  tls: {{ toJson (.tls | default list) }}
  rules:
    {{- range $port, $host := dict "api" .apiHost "gateway" .gatewayHost }}
    {{- if $host }}
    - host: {{ quote $host }}
      http:
        paths:
          - path: /
            pathType: Prefix
            backend:
              service:
                name: {{ include "quorate.name" $ }}{{ if eq $port "gateway" }}-gateway{{ end }}
                port: { name: {{ $port }} }
    {{- end }}
    {{- end }}
{{- end }}
{{- end }}
