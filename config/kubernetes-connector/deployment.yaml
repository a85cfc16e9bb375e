# Runs one connector beside the cluster of ../kubernetes/. This example is a PostgreSQL source with a standby:
#
#   kubectl create secret generic odradek-shop --from-literal=DATABASE_URL=postgres://cdc:...@postgres:5432/shop
#   kubectl apply --filename config/kubernetes-connector/
#
# For another connector, copy the file, and replace "shop", the config, and the first two args: "sink, KIND" or "mirror, run".
# A connector reads its config at the start, so run "kubectl rollout restart deployment/odradek-shop" after a change.
# For ../kubernetes-secure/, change ws:// to wss://, add ODRADEK_USER and ODRADEK_PASSWORD to the Secret, and point
# NODE_EXTRA_CA_CERTS to a mount of the key ca.crt of the Secret odradek-tls.
apiVersion: v1
kind: ConfigMap
metadata:
  name: odradek-shop
  # The label of the nodes would make their Services send requests to these pods.
  labels: { app.kubernetes.io/name: odradek-connector, app.kubernetes.io/instance: shop }
data:
  connector.yaml: |
    edition: 2027
    name: shop
    url: ${DATABASE_URL}
    tables: [orders]
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: odradek-shop
  labels: &labels { app.kubernetes.io/name: odradek-connector, app.kubernetes.io/instance: shop }
spec:
  # The second pod of a source or a mirror is a standby. The pods of a sink share its partitions.
  replicas: 2
  minReadySeconds: 5
  # A standby is ready, so a new pod starts before an old one stops. A pod that cannot start stops the rollout.
  strategy:
    type: RollingUpdate
    rollingUpdate: { maxSurge: 1, maxUnavailable: 0 }
  selector:
    matchLabels: *labels
  template:
    metadata:
      labels: *labels
    spec:
      automountServiceAccountToken: false
      enableServiceLinks: false
      # A sink takes up to 60 s to write its buffered records and leave its group.
      terminationGracePeriodSeconds: 90
      securityContext:
        runAsNonRoot: true
        runAsUser: 1000
        runAsGroup: 1000
        fsGroup: 1000
        seccompProfile: { type: RuntimeDefault }
      # A required anti-affinity would leave no machine for the additional pod of a rollout in a small cluster.
      topologySpreadConstraints:
        - topologyKey: kubernetes.io/hostname
          maxSkew: 1
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels: *labels
      containers:
        - name: connector
          image: odradek:1.1.0
          args: [source, postgres, --config, /etc/odradek/connector.yaml, --metrics-port, "9400", --metrics-host, 0.0.0.0]
          ports:
            - { name: metrics, containerPort: 9400 }
          env:
            - name: ODRADEK_BOOTSTRAP
              value: ws://odradek:7001
          envFrom:
            - secretRef: { name: odradek-shop }
          volumeMounts:
            - { name: config, mountPath: /etc/odradek, readOnly: true }
            # The sinks for S3, GCS and HDFS assemble their files here.
            - { name: scratch, mountPath: /tmp }
          # Creating a replication slot can take long, so only the readiness probe waits for it.
          startupProbe:
            httpGet: { path: /healthz, port: metrics }
            periodSeconds: 2
            failureThreshold: 60
          readinessProbe:
            httpGet: { path: /readyz, port: metrics }
            periodSeconds: 2
            timeoutSeconds: 5
          livenessProbe:
            httpGet: { path: /healthz, port: metrics }
            periodSeconds: 10
            timeoutSeconds: 5
            failureThreshold: 6
          # "kubectl describe pod" then shows the error that stopped the connector.
          terminationMessagePolicy: FallbackToLogsOnError
          resources:
            requests: { cpu: 250m, memory: 512Mi }
            limits: { memory: 1Gi }
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: { drop: [ALL] }
      volumes:
        - name: config
          configMap: { name: odradek-shop }
        - name: scratch
          emptyDir: {}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: odradek-shop
  labels: &labels { app.kubernetes.io/name: odradek-connector, app.kubernetes.io/instance: shop }
spec:
  maxUnavailable: 1
  # A connector that keeps failing must not block the drain of a machine.
  unhealthyPodEvictionPolicy: AlwaysAllow
  selector:
    matchLabels: *labels
