# The cluster service: the only role that may create pods, and only in tally-workers.
apiVersion: apps/v1
kind: Deployment
metadata:
  name: fleet
  namespace: tally-system
  labels: {app.kubernetes.io/part-of: tally, app.kubernetes.io/component: fleet}
spec:
  replicas: 1
  strategy: {type: Recreate}
  selector: {matchLabels: {app.kubernetes.io/part-of: tally, app.kubernetes.io/component: fleet}}
  template:
    metadata:
      labels: {app.kubernetes.io/part-of: tally, app.kubernetes.io/component: fleet}
    spec:
      serviceAccountName: fleet
      automountServiceAccountToken: true
      enableServiceLinks: false
      terminationGracePeriodSeconds: 10
      securityContext: {runAsNonRoot: true, runAsUser: 65532, runAsGroup: 65532, fsGroup: 65532, seccompProfile: {type: RuntimeDefault}}
      containers:
      - name: fleet
        image: tally:dev
        imagePullPolicy: IfNotPresent
        args: [serve, fleet]
        env:
        - {name: TALLY_CONFIG, value: /etc/tally/platform.json}
        - name: TALLY_CLUSTER
          valueFrom: {configMapKeyRef: {name: tally-config, key: cluster}}
        - name: TALLY_POD_NAME
          valueFrom: {fieldRef: {fieldPath: metadata.name}}
        - name: TALLY_POD_NAMESPACE
          valueFrom: {fieldRef: {fieldPath: metadata.namespace}}
        - name: TALLY_POD_IP
          valueFrom: {fieldRef: {fieldPath: status.podIP}}
        - name: TALLY_NODE_NAME
          valueFrom: {fieldRef: {fieldPath: spec.nodeName}}
        - {name: TALLY_GRPC, value: "0.0.0.0:7000"}
        - {name: TALLY_HEALTH, value: "0.0.0.0:9090"}
        - {name: TALLY_WORKER_NAMESPACE, value: tally-workers}
        - {name: TALLY_POD_TEMPLATE, value: /etc/tally-pod/pod.json}
        - name: TALLY_IMAGE
          valueFrom: {configMapKeyRef: {name: worker-pod, key: image}}
        envFrom:
        - configMapRef: {name: tally-services}   # addresses of the queue and the store
        ports:
        - {name: grpc, containerPort: 7000}
        - {name: announcements, containerPort: 7001, protocol: UDP}
        - {name: health, containerPort: 9090}
        readinessProbe: {httpGet: {path: /readyz, port: health}, periodSeconds: 1}
        livenessProbe: {httpGet: {path: /livez, port: health}, periodSeconds: 5, failureThreshold: 6}
        resources:
          requests: {cpu: 50m, memory: 32Mi}
          limits: {cpu: "2", memory: 128Mi}
        securityContext: {allowPrivilegeEscalation: false, readOnlyRootFilesystem: true, capabilities: {drop: [ALL]}}
        volumeMounts:
        - {name: config, mountPath: /etc/tally, readOnly: true}
        - {name: tmp, mountPath: /tmp}
        - {name: worker-pod, mountPath: /etc/tally-pod, readOnly: true}
      volumes:
      - {name: config, configMap: {name: tally-config}}
      - {name: tmp, emptyDir: {sizeLimit: 64Mi}}
      - {name: worker-pod, configMap: {name: worker-pod}}
---
apiVersion: v1
kind: Service
metadata:
  name: fleet
  namespace: tally-system
  labels: {app.kubernetes.io/part-of: tally, app.kubernetes.io/component: fleet}
spec:
  selector: {app.kubernetes.io/part-of: tally, app.kubernetes.io/component: fleet}
  ports:
  - {name: grpc, port: 7000, targetPort: grpc}
  - {name: announcements, port: 7001, protocol: UDP, targetPort: announcements}
---
apiVersion: v1
kind: ServiceAccount
metadata:
  name: fleet
  namespace: tally-system
  labels: {app.kubernetes.io/part-of: tally, app.kubernetes.io/component: fleet}
automountServiceAccountToken: false
