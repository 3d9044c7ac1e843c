# Registers the adapter with the API server, and allows only the HPA controller to read from it.
apiVersion: apiregistration.k8s.io/v1
kind: APIService
metadata:
  name: v1beta1.external.metrics.k8s.io
  labels: {app.kubernetes.io/part-of: tally, app.kubernetes.io/component: metrics}
spec:
  group: external.metrics.k8s.io
  version: v1beta1
  service: {name: metrics, namespace: tally-system}
  insecureSkipTLSVerify: true   # the adapter self-signs a certificate at every start; its metrics are not secret
  groupPriorityMinimum: 100
  versionPriority: 100
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: tally-external-metrics
  labels: {app.kubernetes.io/part-of: tally, app.kubernetes.io/component: metrics}
rules:
- {apiGroups: [external.metrics.k8s.io], resources: [tally_layer_depth, tally_layer_rate], verbs: [get, list]}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: tally-external-metrics
  labels: {app.kubernetes.io/part-of: tally, app.kubernetes.io/component: metrics}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: tally-external-metrics}
subjects:
- {kind: ServiceAccount, name: horizontal-pod-autoscaler, namespace: kube-system}
