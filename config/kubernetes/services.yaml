# This headless service gives each node a DNS name for other nodes and clients. The names are published before the pods are ready,
# because the nodes must reach each other to become ready.
apiVersion: v1
kind: Service
metadata:
  name: odradek-nodes
  labels: { app.kubernetes.io/name: odradek }
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: { app.kubernetes.io/name: odradek }
  ports:
    - { name: ws, port: 7001, targetPort: ws }
    - { name: kafka, port: 9091, targetPort: kafka }
---
# The bootstrap service routes to any ready node (ws://odradek:7001, or odradek:9091 for Kafka clients). External Odradek clients
# that set oneAddress need only an Ingress to the ws port, or "kubectl port-forward service/odradek 7001".
apiVersion: v1
kind: Service
metadata:
  name: odradek
  labels: { app.kubernetes.io/name: odradek }
spec:
  selector: { app.kubernetes.io/name: odradek }
  ports:
    - { name: ws, port: 7001, targetPort: ws }
    - { name: kafka, port: 9091, targetPort: kafka }
