# The external metrics adapter: depth and arrival rate of each layer, for HorizontalPodAutoscalers.
apiVersion: apps/v1
kind: Deployment
metadata:
  name: metrics
  namespace: tally-system
  labels: {app.kubernetes.io/part-of: tally, app.kubernetes.io/component: metrics}
spec:
  replicas: 1
  strategy: {type: Recreate}
  selector: {matchLabels: {app.kubernetes.io/part-of: tally, app.kubernetes.io/component: metrics}}
  template:
    metadata:
      labels: {app.kubernetes.io/part-of: tally, app.kubernetes.io/component: metrics}
    spec:
      serviceAccountName: metrics
      automountServiceAccountToken: false
      enableServiceLinks: false
      terminationGracePeriodSeconds: 10
      securityContext: {runAsNonRoot: true, runAsUser: 65532, runAsGroup: 65532, fsGroup: 65532, seccompProfile: {type: RuntimeDefault}}
      containers:
      - name: metrics
        image: tally:dev
        imagePullPolicy: IfNotPresent
        args: [serve, metrics]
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
        - {name: TALLY_METRICS, value: "0.0.0.0:6443"}
        - {name: TALLY_HEALTH, value: "0.0.0.0:9090"}
        envFrom:
        - configMapRef: {name: tally-services}   # addresses of the queue and the store
        ports:
        - {name: https, containerPort: 6443}
        - {name: health, containerPort: 9090}
        readinessProbe: {httpGet: {path: /readyz, port: health}, periodSeconds: 1}
        livenessProbe: {httpGet: {path: /livez, port: health}, periodSeconds: 5, failureThreshold: 6}
        resources:
          requests: {cpu: 20m, memory: 32Mi}
          limits: {cpu: "2", memory: 128Mi}
        securityContext: {allowPrivilegeEscalation: false, readOnlyRootFilesystem: true, capabilities: {drop: [ALL]}}
        volumeMounts:
        - {name: config, mountPath: /etc/tally, readOnly: true}
        - {name: tmp, mountPath: /tmp}
      volumes:
      - {name: config, configMap: {name: tally-config}}
      - {name: tmp, emptyDir: {sizeLimit: 64Mi}}
---
apiVersion: v1
kind: Service
metadata:
  name: metrics
  namespace: tally-system
  labels: {app.kubernetes.io/part-of: tally, app.kubernetes.io/component: metrics}
spec:
  selector: {app.kubernetes.io/part-of: tally, app.kubernetes.io/component: metrics}
  ports:
  - {name: https, port: 443, targetPort: https}
---
apiVersion: v1
kind: ServiceAccount
metadata:
  name: metrics
  namespace: tally-system
  labels: {app.kubernetes.io/part-of: tally, app.kubernetes.io/component: metrics}
automountServiceAccountToken: false
