# Anyone who can create pods in a namespace can use all its secrets and service accounts (Kubernetes, RBAC good practices). The
# fleet creates pods, so workers get a namespace of their own.
apiVersion: v1
kind: Namespace
metadata:
  name: tally-system
  labels: {app.kubernetes.io/part-of: tally, tally.dev/namespace: system, pod-security.kubernetes.io/enforce: restricted, pod-security.kubernetes.io/warn: restricted}
---
apiVersion: v1
kind: Namespace
metadata:
  name: tally-store
  labels: {app.kubernetes.io/part-of: tally, tally.dev/namespace: store, pod-security.kubernetes.io/enforce: restricted, pod-security.kubernetes.io/warn: restricted}
---
apiVersion: v1
kind: Namespace
metadata:
  name: tally-workers
  # Whoever applies these manifests may want the platform's data. `tally` turns this on for a platform that only its trials have
  # used, and runs trials on no other.
  annotations: {tally.dev/disposable: "off"}
  labels: {app.kubernetes.io/part-of: tally, tally.dev/namespace: workers, pod-security.kubernetes.io/enforce: restricted, pod-security.kubernetes.io/warn: restricted}
---
apiVersion: v1
kind: Namespace
metadata:
  name: tally-load
  labels: {app.kubernetes.io/part-of: tally, tally.dev/namespace: load, pod-security.kubernetes.io/enforce: restricted, pod-security.kubernetes.io/warn: restricted}
