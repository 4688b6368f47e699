{{- $domain := printf "%s.svc.%s" .Release.Namespace .Values.clusterDomain }}
{{- range $role, $peers := dict "server" .Values.servers "client" .Values.clients }}
{{- $name := printf "%s-%s" (include "quorate.name" $) $role }}
{{- $labels := printf "%s\napp.kubernetes.io/component: %s" (include "quorate.labels" $) $role }}
{{- /* The first start writes variables into service.json. Each one is always set, so that a changed value takes effect. */}}
{{- $env := dict
  "CLUSTER_EMBEDDED_NETWORK" $.Values.network
  "CLUSTER_GATEWAY_HTTPLISTENMULTIADDRESS" (ternary "/ip4/0.0.0.0/tcp/8080" "/ip4/127.0.0.1/tcp/8080" $.Values.gateway)
  "CLUSTER_LEAVEDRAINTIME" "20s"
  "CLUSTER_MDNSINTERVAL" "0s"
  "CLUSTER_METRICS_ENABLESTATS" $.Values.metrics
  "CLUSTER_METRICS_PROMETHEUSENDPOINT" "/ip4/0.0.0.0/tcp/8888"
  "CLUSTER_REPLICATIONFACTORMAX" $.Values.replication.max
  "CLUSTER_REPLICATIONFACTORMIN" $.Values.replication.min
  "CLUSTER_RESTAPI_HTTPLISTENMULTIADDRESS" "/ip4/0.0.0.0/tcp/9094"
  "QUORATE_SUPERVISE" true }}
{{- /* Kubernetes writes 40GiB as 40Gi. */}}
{{- with $peers.storageMax }}{{ $_ := set $env "CLUSTER_EMBEDDED_STORAGEMAX" (regexReplaceAll "(?i)([kmgt]i?)$" . "${1}B") }}{{ end }}
{{- range $key, $value := $.Values.env }}{{ $_ := set $env $key $value }}{{ end }}
{{- with ($.Values.ingress).gatewayHost }}
{{- $_ := set $env "CLUSTER_GATEWAY_ALLOWEDHOSTS" (list (get $env "CLUSTER_GATEWAY_ALLOWEDHOSTS") . | compact | join ",") }}
{{- end }}
{{- range $.Values.extraEnv }}{{ $_ := unset $env .name }}{{ end }}
---
# Gives each pod a name. Pods need their names before they are ready, because readiness needs a majority.
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}
  labels: {{- $labels | nindent 4 }}
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: {{- $labels | nindent 4 }}
  ports:
    - { name: cluster, port: 9096 }
    - { name: ipfs, port: 4001 }
    {{- if $.Values.metrics }}
    - { name: metrics, port: 8888 }
    {{- end }}
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ $name }}
  labels: {{- $labels | nindent 4 }}
spec:
  serviceName: {{ $name }}
  replicas: {{ $peers.replicas }}
  # The first server is not ready until a second one runs. An upgrade still replaces one pod at a time.
  podManagementPolicy: Parallel
  minReadySeconds: 10
  selector:
    matchLabels: {{- $labels | nindent 6 }}
  template:
    metadata:
      labels: {{ toJson (merge (fromYaml $labels) ($.Values.podLabels | default dict)) }}
      {{- $scraping := ternary (dict "prometheus.io/scrape" "true" "prometheus.io/port" "8888") dict $.Values.metrics }}
      annotations: {{ toJson (mergeOverwrite $scraping ($.Values.podAnnotations | default dict)) }}
    spec:
      {{- include "quorate.pod" $ | nindent 6 }}
      {{- with $.Values.serviceAccountName }}
      serviceAccountName: {{ quote . }}
      {{- end }}
      # The hook preStop takes up to 240 of these seconds.
      terminationGracePeriodSeconds: 330
      nodeSelector: {{ toJson $peers.nodeSelector }}
      tolerations: {{ toJson $peers.tolerations }}
      {{- if $peers.affinity }}
      affinity: {{ toJson $peers.affinity }}
      {{- else }}
      affinity:
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
            - weight: 100
              podAffinityTerm:
                topologyKey: kubernetes.io/hostname
                labelSelector:
                  matchLabels: {{- $labels | nindent 20 }}
      {{- end }}
      containers:
        - name: quorate
          {{- include "quorate.container" $ | nindent 10 }}
          args:
            - daemon
            {{- if eq $role "client" }}
            - --client
            {{- end }}
            # The name of a pod stays when its address changes.
            - --advertise=$(POD_NAME).{{ $name }}.{{ $domain }}
            - --retry-join={{ include "quorate.name" $ }}-server.{{ $domain }}
            - --retry-interval=2s
          env:
            - name: POD_NAME
              valueFrom: { fieldRef: { fieldPath: metadata.name } }
            {{- if eq $role "server" }}
            # New servers are always fewer than this number, so they cannot form a second cluster.
            - name: CLUSTER_RAFT_BOOTSTRAPEXPECT
              valueFrom: { configMapKeyRef: { name: {{ include "quorate.name" $ }}, key: servers } }
            {{- end }}
            - name: CLUSTER_SECRET
              valueFrom: { secretKeyRef: { name: {{ include "quorate.secret" $ | quote }}, key: cluster-secret } }
            - name: CLUSTER_RESTAPI_BASICAUTHCREDENTIALS
              valueFrom: { secretKeyRef: { name: {{ include "quorate.secret" $ | quote }}, key: api-credentials } }
            # For quorate-ctl in the pod.
            - name: CLUSTER_CREDENTIALS
              valueFrom: { secretKeyRef: { name: {{ include "quorate.secret" $ | quote }}, key: api-credentials } }
            {{- range $key, $value := $env }}
            - name: {{ $key | quote }}
              {{- /* Helm would print a large number with an exponent, and Kubernetes replaces $(NAME) and $$. */}}
              value: {{ ternary $value (toJson $value) (kindIs "string" $value) | replace "$" "$$" | quote }}
            {{- end }}
            {{- range $.Values.extraEnv }}
            - {{ toJson . }}
            {{- end }}
          envFrom: {{ toJson ($.Values.envFrom | default list) }}
          ports:
            - { name: api, containerPort: 9094 }
            - { name: cluster, containerPort: 9096 }
            - { name: ipfs, containerPort: 4001 }
            - { name: gateway, containerPort: 8080 }
            - { name: metrics, containerPort: 8888 }
          # Only readiness depends on a majority. A restart does not help a peer that waits for one.
          startupProbe:
            httpGet: { path: /health, port: api }
            periodSeconds: 2
            timeoutSeconds: 5
            failureThreshold: 900
          livenessProbe:
            httpGet: { path: /health, port: api }
            periodSeconds: 10
            timeoutSeconds: 10
            failureThreshold: 6
          readinessProbe:
            httpGet: { path: /health/ready, port: api }
            periodSeconds: 5
            timeoutSeconds: 5
            failureThreshold: 3
          resources: {{ toJson $peers.resources }}
          lifecycle:
            preStop:
              exec:
                command: [node, --input-type=module, --eval, {{ $.Files.Get "files/before-stop.mjs" | quote }}]
          volumeMounts:
            - { name: data, mountPath: /data/ipfs-cluster }
            - { name: tmp, mountPath: /tmp }
            {{- range $.Values.extraVolumeMounts }}
            - {{ toJson . }}
            {{- end }}
      volumes:
        - { name: tmp, emptyDir: {} }
        {{- range $.Values.extraVolumes }}
        - {{ toJson . }}
        {{- end }}
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        {{- with $peers.storageClass }}
        storageClassName: {{ quote . }}
        {{- end }}
        resources:
          requests:
            storage: {{ quote $peers.storage }}
{{- end }}
