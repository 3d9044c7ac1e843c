# PostgreSQL under Patroni in the namespace `patroni`, with its leader key in the Kubernetes API. It asks for no passwords, so it is
# only for a test cluster.
apiVersion: v1
kind: Namespace
metadata: {name: patroni}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata: {name: patroni, namespace: patroni}
rules:
  - {apiGroups: [""], resources: [configmaps], verbs: [get, list, watch, create, patch, update, delete]}
  - {apiGroups: [""], resources: [pods], verbs: [get, list, watch, patch]}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata: {name: patroni, namespace: patroni}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: patroni}
subjects: [{kind: ServiceAccount, name: default}]
---
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: pg, namespace: patroni}
spec:
  serviceName: pg
  replicas: 3
  podManagementPolicy: Parallel
  selector: {matchLabels: {cluster-name: pg}}
  template:
    metadata: {labels: {cluster-name: pg}}
    spec:
      terminationGracePeriodSeconds: 2
      securityContext: {runAsUser: 999}
      containers:
        - name: patroni
          image: example-patroni:1
          command: [python3, -m, patroni]
          resources: {requests: {cpu: 200m}}
          readinessProbe: {httpGet: {path: /readiness, port: 8008}, periodSeconds: 2}
          env:
            - {name: POD, valueFrom: {fieldRef: {fieldPath: metadata.name}}}
            - {name: ADDRESS, valueFrom: {fieldRef: {fieldPath: status.podIP}}}
            - name: PATRONI_CONFIGURATION
              value: |
                scope: pg
                name: $(POD)
                kubernetes: {namespace: patroni, labels: {cluster-name: pg}}
                restapi: {listen: "0.0.0.0:8008", connect_address: "$(ADDRESS):8008"}
                watchdog: {mode: "off"}
                bootstrap:
                  dcs: {ttl: 10, loop_wait: 2, retry_timeout: 3, synchronous_mode: false, postgresql: {use_pg_rewind: true}}
                  initdb: [no-sync]
                postgresql:
                  listen: 0.0.0.0:5432
                  connect_address: $(ADDRESS):5432
                  data_dir: /data/pg
                  basebackup: {checkpoint: fast}
                  parameters: {unix_socket_directories: ""}
                  pg_hba: [host all all all trust, host replication all all trust]
                  authentication: {superuser: {username: postgres}, replication: {username: replicator}}
