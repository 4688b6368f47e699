{{- if not .Values.existingSecret }}
{{- $stored := (lookup "v1" "Secret" .Release.Namespace (include "quorate.name" .)).data | default dict }}
apiVersion: v1
kind: Secret
metadata:
  name: {{ include "quorate.name" . }}
  labels: {{- include "quorate.labels" . | nindent 4 }}
  annotations:
    # It stays after an uninstall, as the volumes do.
    helm.sh/resource-policy: keep
data:
  cluster-secret: {{ get $stored "cluster-secret" | default (randBytes 32 | sha256sum | b64enc) | quote }}
  api-credentials: {{ get $stored "api-credentials" | default (printf "admin:%s" (randAlphaNum 32) | b64enc) | quote }}
{{- end }}
