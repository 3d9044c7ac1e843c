# The fleet creates and deletes worker pods. No other role uses the Kubernetes API, so no other gets a token.
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: fleet
  namespace: tally-workers
  labels: {app.kubernetes.io/part-of: tally, app.kubernetes.io/component: fleet}
rules:
- {apiGroups: [""], resources: [pods, services], verbs: [create, get, list, watch, delete]}
- {apiGroups: [""], resources: [pods], verbs: [patch]}   # gives a warm spare the labels of a member
- {apiGroups: [""], resources: [configmaps], resourceNames: [tally-config], verbs: [get]}   # the owner of the pods that it creates
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: fleet
  namespace: tally-workers
  labels: {app.kubernetes.io/part-of: tally, app.kubernetes.io/component: fleet}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: fleet}
subjects:
- {kind: ServiceAccount, name: fleet, namespace: tally-system}
---
# Workers have no access to the Kubernetes API.
apiVersion: v1
kind: ServiceAccount
metadata:
  name: worker
  namespace: tally-workers
  labels: {app.kubernetes.io/part-of: tally, app.kubernetes.io/component: worker}
automountServiceAccountToken: false
---
# A load agent talks to the gateway, and to the harness through its standard streams.
apiVersion: v1
kind: ServiceAccount
metadata:
  name: agent
  namespace: tally-load
  labels: {app.kubernetes.io/part-of: tally, app.kubernetes.io/component: agent}
automountServiceAccountToken: false
