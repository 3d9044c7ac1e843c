# The public API. Any number of replicas can run side by side.
apiVersion: apps/v1
kind: Deployment
metadata:
  name: gateway
  namespace: tally-system
  labels: {app.kubernetes.io/part-of: tally, app.kubernetes.io/component: gateway}
spec:
  replicas: 1
  selector: {matchLabels: {app.kubernetes.io/part-of: tally, app.kubernetes.io/component: gateway}}
  template:
    metadata:
      labels: {app.kubernetes.io/part-of: tally, app.kubernetes.io/component: gateway}
    spec:
      serviceAccountName: gateway
      automountServiceAccountToken: false
      enableServiceLinks: false
      terminationGracePeriodSeconds: 10
      securityContext: {runAsNonRoot: true, runAsUser: 65532, runAsGroup: 65532, fsGroup: 65532, seccompProfile: {type: RuntimeDefault}}
      containers:
      - name: gateway
        image: tally:dev
        imagePullPolicy: IfNotPresent
        args: [serve, gateway]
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
        - {name: TALLY_HTTP, value: "0.0.0.0:8080"}
        - name: TALLY_DEPLOY_TOKEN   # without it, nobody can deploy functions
          valueFrom: {secretKeyRef: {name: tally-deploy, key: token, optional: true}}
        envFrom:
        - configMapRef: {name: tally-services}   # addresses of the queue and the store
        ports:
        - {name: http, containerPort: 8080}
        - {name: grpc, containerPort: 7000}
        - {name: health, containerPort: 9090}
        readinessProbe: {httpGet: {path: /readyz, port: health}, periodSeconds: 1}
        livenessProbe: {httpGet: {path: /livez, port: health}, periodSeconds: 5, failureThreshold: 6}
        resources:
          requests: {cpu: 100m, memory: 64Mi}
          limits: {cpu: "2", memory: 1Gi}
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
  name: gateway
  namespace: tally-system
  labels: {app.kubernetes.io/part-of: tally, app.kubernetes.io/component: gateway}
spec:
  selector: {app.kubernetes.io/part-of: tally, app.kubernetes.io/component: gateway}
  ports:
  - {name: http, port: 8080, targetPort: http}
  - {name: grpc, port: 7000, targetPort: grpc}
---
apiVersion: v1
kind: ServiceAccount
metadata:
  name: gateway
  namespace: tally-system
  labels: {app.kubernetes.io/part-of: tally, app.kubernetes.io/component: gateway}
automountServiceAccountToken: false
