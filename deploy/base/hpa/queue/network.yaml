# Allows the API server, which has no label to select it by, to reach the adapter.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: metrics
  namespace: tally-system
  labels: {app.kubernetes.io/part-of: tally, app.kubernetes.io/component: metrics}
spec:
  podSelector: {matchLabels: {app.kubernetes.io/component: metrics}}
  policyTypes: [Ingress]
  ingress:
  - ports: [{protocol: TCP, port: 6443}]
