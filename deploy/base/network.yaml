# Default deny, with exceptions for the edges of the component graph (docs/platform/overview.md). A kubelet can always reach the
# pods on its node, so probes need no rule.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: nothing
  namespace: tally-system
  labels: {app.kubernetes.io/part-of: tally, app.kubernetes.io/component: config}
spec:
  podSelector: {}
  policyTypes: [Ingress, Egress]
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: nothing
  namespace: tally-store
  labels: {app.kubernetes.io/part-of: tally, app.kubernetes.io/component: config}
spec:
  podSelector: {}
  policyTypes: [Ingress, Egress]
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: nothing
  namespace: tally-workers
  labels: {app.kubernetes.io/part-of: tally, app.kubernetes.io/component: config}
spec:
  podSelector: {}
  policyTypes: [Ingress, Egress]
---
# Clients reach the gateway.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: door
  namespace: tally-system
  labels: {app.kubernetes.io/part-of: tally, app.kubernetes.io/component: gateway}
spec:
  podSelector: {matchLabels: {app.kubernetes.io/component: gateway}}
  policyTypes: [Ingress]
  ingress:
  - ports: [{protocol: TCP, port: 8080}]
---
# The roles reach each other, the stores, the workers and DNS.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: roles
  namespace: tally-system
  labels: {app.kubernetes.io/part-of: tally, app.kubernetes.io/component: config}
spec:
  podSelector: {matchLabels: {app.kubernetes.io/part-of: tally}}
  policyTypes: [Ingress, Egress]
  ingress:
  - from: [{podSelector: {matchLabels: {app.kubernetes.io/part-of: tally}}}]
    ports: [{protocol: TCP, port: 7000}]
  egress:
  - to: [{podSelector: {matchLabels: {app.kubernetes.io/part-of: tally}}}]
    ports: [{protocol: TCP, port: 7000}]
  - to: [{namespaceSelector: {matchLabels: {tally.dev/namespace: workers}}}]
    ports: [{protocol: TCP, port: 7000}]
  - to: [{namespaceSelector: {matchLabels: {tally.dev/namespace: store}}}]
    ports: [{protocol: TCP, port: 2379}, {protocol: TCP, port: 9324}]
  - to: [{namespaceSelector: {}, podSelector: {matchLabels: {k8s-app: kube-dns}}}]
    ports: [{protocol: UDP, port: 53}, {protocol: TCP, port: 53}]
---
# The fleet reaches the API server, which has no label to select it by, and gets the announcements of workers and replicas.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: fleet
  namespace: tally-system
  labels: {app.kubernetes.io/part-of: tally, app.kubernetes.io/component: fleet}
spec:
  podSelector: {matchLabels: {app.kubernetes.io/component: fleet}}
  policyTypes: [Ingress, Egress]
  ingress:
  - from: [{namespaceSelector: {matchLabels: {tally.dev/namespace: workers}}}]
    ports: [{protocol: UDP, port: 7001}]
  egress:
  - ports: [{protocol: TCP, port: 443}, {protocol: TCP, port: 6443}]
---
# The stores accept connections from the roles and open none.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: stores
  namespace: tally-store
  labels: {app.kubernetes.io/part-of: tally, app.kubernetes.io/component: config}
spec:
  podSelector: {matchLabels: {app.kubernetes.io/part-of: tally}}
  policyTypes: [Ingress]
  ingress:
  - from: [{namespaceSelector: {matchLabels: {tally.dev/namespace: system}}}]
    ports: [{protocol: TCP, port: 2379}, {protocol: TCP, port: 9324}]
---
# Workers and replicas accept connections from the roles and each other, and connect only to each other. They announce
# their start to the fleet.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: sets
  namespace: tally-workers
  labels: {app.kubernetes.io/part-of: tally, app.kubernetes.io/component: config}
spec:
  podSelector: {matchLabels: {app.kubernetes.io/part-of: tally}}
  policyTypes: [Ingress, Egress]
  ingress:
  - from:
    - namespaceSelector: {matchLabels: {tally.dev/namespace: system}}
    - podSelector: {matchLabels: {app.kubernetes.io/part-of: tally}}
    ports: [{protocol: TCP, port: 7000}]
  egress:
  - to: [{podSelector: {matchLabels: {app.kubernetes.io/part-of: tally}}}]
    ports: [{protocol: TCP, port: 7000}]
  - to:
    - namespaceSelector: {matchLabels: {tally.dev/namespace: system}}
      podSelector: {matchLabels: {app.kubernetes.io/component: fleet}}
    ports: [{protocol: UDP, port: 7001}]
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: nothing
  namespace: tally-load
  labels: {app.kubernetes.io/part-of: tally, app.kubernetes.io/component: config}
spec:
  podSelector: {}
  policyTypes: [Ingress, Egress]
---
# Load agents reach the gateway, as any client does, and accept no connections.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: agents
  namespace: tally-load
  labels: {app.kubernetes.io/part-of: tally, app.kubernetes.io/component: agent}
spec:
  podSelector: {matchLabels: {app.kubernetes.io/component: agent}}
  policyTypes: [Egress]
  egress:
  - to:
    - namespaceSelector: {matchLabels: {tally.dev/namespace: system}}
      podSelector: {matchLabels: {app.kubernetes.io/component: gateway}}
    ports: [{protocol: TCP, port: 8080}]
