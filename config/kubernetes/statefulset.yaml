# Three nodes, each a voter: kubectl apply --filename config/kubernetes/
# It has no TLS or authentication; ../kubernetes-secure/statefulset.yaml has both.
# Requires Kubernetes 1.28 or newer for the pod-index label. Each pod uses its index as its node id: 0, 1 or 2.
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: odradek
  labels: { app.kubernetes.io/name: odradek }
spec:
  serviceName: odradek-nodes
  # Before you lower this number, remove the nodes: see docs/operations/install.md#scale-on-kubernetes.
  replicas: 3
  # Start the pods in parallel, because creating the cluster requires every voter. Updates still replace one pod at a time.
  podManagementPolicy: Parallel
  minReadySeconds: 5
  selector:
    matchLabels: { app.kubernetes.io/name: odradek }
  template:
    metadata:
      labels: { app.kubernetes.io/name: odradek }
    spec:
      automountServiceAccountToken: false
      # With service links, Kubernetes would overwrite ODRADEK_PORT with the address of the "odradek" service.
      enableServiceLinks: false
      # Must exceed limits.controlledShutdownTimeoutMs (10 s), so that the node can transfer leadership before it exits.
      terminationGracePeriodSeconds: 60
      securityContext:
        runAsNonRoot: true
        runAsUser: 1000
        runAsGroup: 1000
        fsGroup: 1000
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile: { type: RuntimeDefault }
      affinity:
        podAntiAffinity:
          # Keep the pods on separate machines, so that they do not fail together. Remove this rule for a single-machine trial.
          requiredDuringSchedulingIgnoredDuringExecution:
            - topologyKey: kubernetes.io/hostname
              labelSelector:
                matchLabels: { app.kubernetes.io/name: odradek }
      topologySpreadConstraints:
        - topologyKey: topology.kubernetes.io/zone
          maxSkew: 1
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels: { app.kubernetes.io/name: odradek }
      containers:
        - name: odradek
          image: odradek:1.1.0
          ports:
            - { name: ws, containerPort: 7001 }
            - { name: kafka, containerPort: 9091 }
            # The image's ODRADEK_HEALTH_PORT: plain HTTP, so the probes also work with TLS and required client certificates.
            - { name: health, containerPort: 7080 }
          env:
            - name: ODRADEK_EDITION
              value: "2027"
            - name: POD_NAME
              valueFrom: { fieldRef: { fieldPath: metadata.name } }
            - name: POD_NAMESPACE
              valueFrom: { fieldRef: { fieldPath: metadata.namespace } }
            - name: ODRADEK_NODE_ID
              valueFrom: { fieldRef: { fieldPath: "metadata.labels['apps.kubernetes.io/pod-index']" } }
            # Kubernetes 1.35 copies the zone of the machine to this label. Without the label, the node has no rack.
            - name: ODRADEK_RACK
              valueFrom: { fieldRef: { fieldPath: "metadata.labels['topology.kubernetes.io/zone']" } }
            - name: ODRADEK_ADVERTISED_HOST
              value: $(POD_NAME).odradek-nodes.$(POD_NAMESPACE).svc
            # List the voters by their advertised names, so that each node's certificate needs only one name.
            - name: ODRADEK_VOTERS
              value: 0@odradek-0.odradek-nodes.$(POD_NAMESPACE).svc:7001,1@odradek-1.odradek-nodes.$(POD_NAMESPACE).svc:7001,2@odradek-2.odradek-nodes.$(POD_NAMESPACE).svc:7001
            - name: ODRADEK_TOPIC_DEFAULTS_MIN_INSYNC_REPLICAS
              value: "2"
          volumeMounts:
            - { name: data, mountPath: /var/lib/odradek }
          # A rolling update proceeds to the next pod only when this pod's replicas are back in sync. After a disk replacement,
          # the probe also waits until the node is a voter in the metadata quorum again.
          startupProbe:
            httpGet: { path: /insyncz, port: health }
            periodSeconds: 2
            failureThreshold: 43200
          readinessProbe:
            httpGet: { path: /readyz, port: health }
            periodSeconds: 2
          livenessProbe:
            httpGet: { path: /healthz, port: health }
            periodSeconds: 10
            failureThreshold: 6
          # The node fits its limits to the memory limit. Request as much, because the kubelet first evicts pods that exceed their request.
          resources:
            requests: { cpu: 500m, memory: 2Gi }
            limits: { memory: 2Gi }
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: { drop: [ALL] }
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        resources: { requests: { storage: 100Gi } }
