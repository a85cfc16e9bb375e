# Evict at most one pod at a time, so that the other two maintain the quorum and satisfy min.insync.replicas.
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: odradek
  labels: { app.kubernetes.io/name: odradek }
spec:
  maxUnavailable: 1
  selector:
    matchLabels: { app.kubernetes.io/name: odradek }
