# Backs up the cluster of ../kubernetes/ to S3 daily, checks the backup, and removes those older than 14 days:
#
#   kubectl create secret generic odradek-backup --from-literal=BACKUP_STORE=s3://bucket/prefix \
#     --from-literal=AWS_REGION=eu-central-1 --from-literal=AWS_ACCESS_KEY_ID=... --from-literal=AWS_SECRET_ACCESS_KEY=...
#   kubectl apply --filename config/kubernetes-backup/
#   kubectl create job --from=cronjob/odradek-backup first-backup
#
# For ../kubernetes-secure/, change ws:// to wss://, add ODRADEK_USER and ODRADEK_PASSWORD to the Secret, and point
# NODE_EXTRA_CA_CERTS to a mount of the key ca.crt of the Secret odradek-tls.
# If you change the schedule, also change the threshold of OdradekBackupOld in ../prometheus-alerts.yaml.
apiVersion: batch/v1
kind: CronJob
metadata:
  name: odradek-backup
spec:
  schedule: "0 2 * * *"
  timeZone: Etc/UTC
  concurrencyPolicy: Forbid
  jobTemplate:
    spec:
      # A retry resumes the interrupted backup.
      backoffLimit: 2
      # A hanging run would block the next one.
      activeDeadlineSeconds: 82800
      template:
        metadata:
          # The label of the nodes would make their Services send requests to this pod.
          labels: { app.kubernetes.io/name: odradek-backup }
        spec:
          restartPolicy: Never
          automountServiceAccountToken: false
          enableServiceLinks: false
          securityContext:
            runAsNonRoot: true
            runAsUser: 1000
            runAsGroup: 1000
            seccompProfile: { type: RuntimeDefault }
          # Each step runs only if the previous one has succeeded.
          initContainers:
            - name: create
              image: &image odradek:1.1.0
              args: [backup, create, $(BACKUP_STORE), --bootstrap, "ws://odradek:7001"]
              envFrom: &environment
                - secretRef: { name: odradek-backup }
              resources: &resources
                requests: { cpu: 250m, memory: 512Mi }
                limits: { memory: 1Gi }
              securityContext: &restricted
                allowPrivilegeEscalation: false
                readOnlyRootFilesystem: true
                capabilities: { drop: [ALL] }
            - name: verify
              image: *image
              args: [backup, verify, $(BACKUP_STORE), --quick]
              envFrom: *environment
              resources: *resources
              securityContext: *restricted
          containers:
            - name: prune
              image: *image
              args: [backup, prune, $(BACKUP_STORE), --keep-days, "14"]
              envFrom: *environment
              resources: *resources
              securityContext: *restricted
