# The baseline: one plain Deployment per operation, scaled by Kubernetes alone. There are no replicas and the admin's reports are
# ignored; only the kubelet restarts dead workers.
apiVersion: apps/v1
kind: Deployment
metadata:
  name: worker-add
  namespace: tally-workers
  labels: {app.kubernetes.io/part-of: tally, app.kubernetes.io/component: worker, tally.dev/operation: add}
spec:
  selector: {matchLabels: {app.kubernetes.io/part-of: tally, app.kubernetes.io/component: worker, tally.dev/operation: add}}
  template:
    metadata:
      labels: {app.kubernetes.io/part-of: tally, app.kubernetes.io/component: worker, tally.dev/operation: add}
    spec:
      serviceAccountName: worker
      automountServiceAccountToken: false
      enableServiceLinks: false
      terminationGracePeriodSeconds: 10
      securityContext: {runAsNonRoot: true, runAsUser: 65532, runAsGroup: 65532, seccompProfile: {type: RuntimeDefault}}
      containers:
      - name: tally
        image: tally:dev
        imagePullPolicy: IfNotPresent
        args: [serve, worker]
        env:
        - {name: TALLY_OPERATION, value: add}
        - name: TALLY_CONFIG_JSON
          valueFrom: {configMapKeyRef: {name: tally-config, key: platform.json}}
        - name: TALLY_CLUSTER
          valueFrom: {configMapKeyRef: {name: tally-config, key: cluster}}
        - name: TALLY_POD_NAME
          valueFrom: {fieldRef: {fieldPath: metadata.name}}
        - name: TALLY_POD_IP
          valueFrom: {fieldRef: {fieldPath: status.podIP}}
        - name: TALLY_POD_UID
          valueFrom: {fieldRef: {fieldPath: metadata.uid}}
        - name: TALLY_FLEET_IP
          valueFrom: {configMapKeyRef: {name: tally-config, key: fleet-ip, optional: true}}
        - {name: TALLY_GRPC, value: "0.0.0.0:7000"}
        - {name: TALLY_HEALTH, value: "0.0.0.0:9090"}
        ports:
        - {name: grpc, containerPort: 7000}
        - {name: health, containerPort: 9090}
        readinessProbe: {httpGet: {path: /readyz, port: health}, periodSeconds: 1}
        livenessProbe: {httpGet: {path: /livez, port: health}, periodSeconds: 5, failureThreshold: 6}
        resources:   # the HPA's utilization is relative to this request
          requests: {cpu: 10m, memory: 16Mi}
          limits: {cpu: "1", memory: 64Mi}
        securityContext: {allowPrivilegeEscalation: false, readOnlyRootFilesystem: true, capabilities: {drop: [ALL]}}
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: worker-sub
  namespace: tally-workers
  labels: {app.kubernetes.io/part-of: tally, app.kubernetes.io/component: worker, tally.dev/operation: sub}
spec:
  selector: {matchLabels: {app.kubernetes.io/part-of: tally, app.kubernetes.io/component: worker, tally.dev/operation: sub}}
  template:
    metadata:
      labels: {app.kubernetes.io/part-of: tally, app.kubernetes.io/component: worker, tally.dev/operation: sub}
    spec:
      serviceAccountName: worker
      automountServiceAccountToken: false
      enableServiceLinks: false
      terminationGracePeriodSeconds: 10
      securityContext: {runAsNonRoot: true, runAsUser: 65532, runAsGroup: 65532, seccompProfile: {type: RuntimeDefault}}
      containers:
      - name: tally
        image: tally:dev
        imagePullPolicy: IfNotPresent
        args: [serve, worker]
        env:
        - {name: TALLY_OPERATION, value: sub}
        - name: TALLY_CONFIG_JSON
          valueFrom: {configMapKeyRef: {name: tally-config, key: platform.json}}
        - name: TALLY_CLUSTER
          valueFrom: {configMapKeyRef: {name: tally-config, key: cluster}}
        - name: TALLY_POD_NAME
          valueFrom: {fieldRef: {fieldPath: metadata.name}}
        - name: TALLY_POD_IP
          valueFrom: {fieldRef: {fieldPath: status.podIP}}
        - name: TALLY_POD_UID
          valueFrom: {fieldRef: {fieldPath: metadata.uid}}
        - name: TALLY_FLEET_IP
          valueFrom: {configMapKeyRef: {name: tally-config, key: fleet-ip, optional: true}}
        - {name: TALLY_GRPC, value: "0.0.0.0:7000"}
        - {name: TALLY_HEALTH, value: "0.0.0.0:9090"}
        ports:
        - {name: grpc, containerPort: 7000}
        - {name: health, containerPort: 9090}
        readinessProbe: {httpGet: {path: /readyz, port: health}, periodSeconds: 1}
        livenessProbe: {httpGet: {path: /livez, port: health}, periodSeconds: 5, failureThreshold: 6}
        resources:   # the HPA's utilization is relative to this request
          requests: {cpu: 10m, memory: 16Mi}
          limits: {cpu: "1", memory: 64Mi}
        securityContext: {allowPrivilegeEscalation: false, readOnlyRootFilesystem: true, capabilities: {drop: [ALL]}}
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: worker-mul
  namespace: tally-workers
  labels: {app.kubernetes.io/part-of: tally, app.kubernetes.io/component: worker, tally.dev/operation: mul}
spec:
  selector: {matchLabels: {app.kubernetes.io/part-of: tally, app.kubernetes.io/component: worker, tally.dev/operation: mul}}
  template:
    metadata:
      labels: {app.kubernetes.io/part-of: tally, app.kubernetes.io/component: worker, tally.dev/operation: mul}
    spec:
      serviceAccountName: worker
      automountServiceAccountToken: false
      enableServiceLinks: false
      terminationGracePeriodSeconds: 10
      securityContext: {runAsNonRoot: true, runAsUser: 65532, runAsGroup: 65532, seccompProfile: {type: RuntimeDefault}}
      containers:
      - name: tally
        image: tally:dev
        imagePullPolicy: IfNotPresent
        args: [serve, worker]
        env:
        - {name: TALLY_OPERATION, value: mul}
        - name: TALLY_CONFIG_JSON
          valueFrom: {configMapKeyRef: {name: tally-config, key: platform.json}}
        - name: TALLY_CLUSTER
          valueFrom: {configMapKeyRef: {name: tally-config, key: cluster}}
        - name: TALLY_POD_NAME
          valueFrom: {fieldRef: {fieldPath: metadata.name}}
        - name: TALLY_POD_IP
          valueFrom: {fieldRef: {fieldPath: status.podIP}}
        - name: TALLY_POD_UID
          valueFrom: {fieldRef: {fieldPath: metadata.uid}}
        - name: TALLY_FLEET_IP
          valueFrom: {configMapKeyRef: {name: tally-config, key: fleet-ip, optional: true}}
        - {name: TALLY_GRPC, value: "0.0.0.0:7000"}
        - {name: TALLY_HEALTH, value: "0.0.0.0:9090"}
        ports:
        - {name: grpc, containerPort: 7000}
        - {name: health, containerPort: 9090}
        readinessProbe: {httpGet: {path: /readyz, port: health}, periodSeconds: 1}
        livenessProbe: {httpGet: {path: /livez, port: health}, periodSeconds: 5, failureThreshold: 6}
        resources:   # the HPA's utilization is relative to this request
          requests: {cpu: 10m, memory: 16Mi}
          limits: {cpu: "1", memory: 64Mi}
        securityContext: {allowPrivilegeEscalation: false, readOnlyRootFilesystem: true, capabilities: {drop: [ALL]}}
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: worker-div
  namespace: tally-workers
  labels: {app.kubernetes.io/part-of: tally, app.kubernetes.io/component: worker, tally.dev/operation: div}
spec:
  selector: {matchLabels: {app.kubernetes.io/part-of: tally, app.kubernetes.io/component: worker, tally.dev/operation: div}}
  template:
    metadata:
      labels: {app.kubernetes.io/part-of: tally, app.kubernetes.io/component: worker, tally.dev/operation: div}
    spec:
      serviceAccountName: worker
      automountServiceAccountToken: false
      enableServiceLinks: false
      terminationGracePeriodSeconds: 10
      securityContext: {runAsNonRoot: true, runAsUser: 65532, runAsGroup: 65532, seccompProfile: {type: RuntimeDefault}}
      containers:
      - name: tally
        image: tally:dev
        imagePullPolicy: IfNotPresent
        args: [serve, worker]
        env:
        - {name: TALLY_OPERATION, value: div}
        - name: TALLY_CONFIG_JSON
          valueFrom: {configMapKeyRef: {name: tally-config, key: platform.json}}
        - name: TALLY_CLUSTER
          valueFrom: {configMapKeyRef: {name: tally-config, key: cluster}}
        - name: TALLY_POD_NAME
          valueFrom: {fieldRef: {fieldPath: metadata.name}}
        - name: TALLY_POD_IP
          valueFrom: {fieldRef: {fieldPath: status.podIP}}
        - name: TALLY_POD_UID
          valueFrom: {fieldRef: {fieldPath: metadata.uid}}
        - name: TALLY_FLEET_IP
          valueFrom: {configMapKeyRef: {name: tally-config, key: fleet-ip, optional: true}}
        - {name: TALLY_GRPC, value: "0.0.0.0:7000"}
        - {name: TALLY_HEALTH, value: "0.0.0.0:9090"}
        ports:
        - {name: grpc, containerPort: 7000}
        - {name: health, containerPort: 9090}
        readinessProbe: {httpGet: {path: /readyz, port: health}, periodSeconds: 1}
        livenessProbe: {httpGet: {path: /livez, port: health}, periodSeconds: 5, failureThreshold: 6}
        resources:   # the HPA's utilization is relative to this request
          requests: {cpu: 10m, memory: 16Mi}
          limits: {cpu: "1", memory: 64Mi}
        securityContext: {allowPrivilegeEscalation: false, readOnlyRootFilesystem: true, capabilities: {drop: [ALL]}}
---
# Runs functions. Tally scales it up from zero when the first request of an experiment with calls is due.
# A shared pool, and the layer of a single function, each get a copy of it: worker-shared, worker-fn0 and so on.
apiVersion: apps/v1
kind: Deployment
metadata:
  name: worker-call
  namespace: tally-workers
  labels: {app.kubernetes.io/part-of: tally, app.kubernetes.io/component: worker, tally.dev/operation: call}
spec:
  replicas: 0
  selector: {matchLabels: {app.kubernetes.io/part-of: tally, app.kubernetes.io/component: worker, tally.dev/operation: call}}
  template:
    metadata:
      labels: {app.kubernetes.io/part-of: tally, app.kubernetes.io/component: worker, tally.dev/operation: call}
    spec:
      serviceAccountName: worker
      automountServiceAccountToken: false
      enableServiceLinks: false
      terminationGracePeriodSeconds: 10
      securityContext: {runAsNonRoot: true, runAsUser: 65532, runAsGroup: 65532, seccompProfile: {type: RuntimeDefault}}
      containers:
      - name: tally
        image: tally:dev
        imagePullPolicy: IfNotPresent
        args: [serve, worker]
        env:
        - {name: TALLY_OPERATION, value: call}
        - name: TALLY_CONFIG_JSON
          valueFrom: {configMapKeyRef: {name: tally-config, key: platform.json}}
        - name: TALLY_CLUSTER
          valueFrom: {configMapKeyRef: {name: tally-config, key: cluster}}
        - name: TALLY_POD_NAME
          valueFrom: {fieldRef: {fieldPath: metadata.name}}
        - name: TALLY_POD_IP
          valueFrom: {fieldRef: {fieldPath: status.podIP}}
        - name: TALLY_POD_UID
          valueFrom: {fieldRef: {fieldPath: metadata.uid}}
        - name: TALLY_FLEET_IP
          valueFrom: {configMapKeyRef: {name: tally-config, key: fleet-ip, optional: true}}
        - {name: TALLY_GRPC, value: "0.0.0.0:7000"}
        - {name: TALLY_HEALTH, value: "0.0.0.0:9090"}
        ports:
        - {name: grpc, containerPort: 7000}
        - {name: health, containerPort: 9090}
        readinessProbe: {httpGet: {path: /readyz, port: health}, periodSeconds: 1}
        livenessProbe: {httpGet: {path: /livez, port: health}, periodSeconds: 5, failureThreshold: 6}
        resources:
          requests: {cpu: 10m, memory: 16Mi}
          limits: {cpu: "1", memory: 1Gi}
        securityContext: {allowPrivilegeEscalation: false, readOnlyRootFilesystem: true, capabilities: {drop: [ALL]}}
