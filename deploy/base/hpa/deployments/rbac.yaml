# Read-only access instead of the permission to create and delete pods.
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: fleet
  namespace: tally-workers
rules:
- {apiGroups: [""], resources: [pods], verbs: [get, list, watch]}
