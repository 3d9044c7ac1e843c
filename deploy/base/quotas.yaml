# Stops a runaway autoscaler. 160 pods are 8 sets for each of 4 operations, with a worker and 4 replicas per set; the rest is
# headroom for replacements, and for pods that run functions with 1Gi each: 40 beside all the others, or 62 alone.
apiVersion: v1
kind: ResourceQuota
metadata:
  name: workers
  namespace: tally-workers
  labels: {app.kubernetes.io/part-of: tally, app.kubernetes.io/component: config}
spec:
  hard: {pods: "200", services: "64", requests.cpu: "8", requests.memory: 4Gi, limits.memory: 62Gi, persistentvolumeclaims: "0", count/secrets: "8"}
---
apiVersion: v1
kind: ResourceQuota
metadata:
  name: system
  namespace: tally-system
  labels: {app.kubernetes.io/part-of: tally, app.kubernetes.io/component: config}
spec:
  hard: {pods: "20", requests.cpu: "4", requests.memory: 2Gi, limits.memory: 6Gi, persistentvolumeclaims: "0"}
---
apiVersion: v1
kind: ResourceQuota
metadata:
  name: store
  namespace: tally-store
  labels: {app.kubernetes.io/part-of: tally, app.kubernetes.io/component: config}
spec:
  hard: {pods: "6", requests.cpu: "2", requests.memory: 2Gi, limits.memory: 4Gi, persistentvolumeclaims: "3"}
---
# Load agents of one run (`tally run --in-cluster --agents N`): 32 at most.
apiVersion: v1
kind: ResourceQuota
metadata:
  name: load
  namespace: tally-load
  labels: {app.kubernetes.io/part-of: tally, app.kubernetes.io/component: config}
spec:
  hard: {pods: "32", count/jobs.batch: "32", services: "0", requests.cpu: "4", requests.memory: 2Gi, limits.memory: 16Gi, persistentvolumeclaims: "0", count/secrets: "8"}
