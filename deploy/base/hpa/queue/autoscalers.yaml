# Queued tasks per worker. The target equals the threshold of the platform's own policy.
apiVersion: autoscaling/v2
kind: HorizontalPodAutoscaler
metadata:
  name: worker-add
  namespace: tally-workers
  labels: {app.kubernetes.io/part-of: tally, app.kubernetes.io/component: worker, tally.dev/operation: add}
spec:
  scaleTargetRef: {apiVersion: apps/v1, kind: Deployment, name: worker-add}
  minReplicas: 1
  maxReplicas: 8
  metrics:
  - type: External
    external:
      metric: {name: tally_layer_depth, selector: {matchLabels: {operation: add}}}
      target: {type: AverageValue, averageValue: "4"}
---
apiVersion: autoscaling/v2
kind: HorizontalPodAutoscaler
metadata:
  name: worker-sub
  namespace: tally-workers
  labels: {app.kubernetes.io/part-of: tally, app.kubernetes.io/component: worker, tally.dev/operation: sub}
spec:
  scaleTargetRef: {apiVersion: apps/v1, kind: Deployment, name: worker-sub}
  minReplicas: 1
  maxReplicas: 8
  metrics:
  - type: External
    external:
      metric: {name: tally_layer_depth, selector: {matchLabels: {operation: sub}}}
      target: {type: AverageValue, averageValue: "4"}
---
apiVersion: autoscaling/v2
kind: HorizontalPodAutoscaler
metadata:
  name: worker-mul
  namespace: tally-workers
  labels: {app.kubernetes.io/part-of: tally, app.kubernetes.io/component: worker, tally.dev/operation: mul}
spec:
  scaleTargetRef: {apiVersion: apps/v1, kind: Deployment, name: worker-mul}
  minReplicas: 1
  maxReplicas: 8
  metrics:
  - type: External
    external:
      metric: {name: tally_layer_depth, selector: {matchLabels: {operation: mul}}}
      target: {type: AverageValue, averageValue: "4"}
---
apiVersion: autoscaling/v2
kind: HorizontalPodAutoscaler
metadata:
  name: worker-div
  namespace: tally-workers
  labels: {app.kubernetes.io/part-of: tally, app.kubernetes.io/component: worker, tally.dev/operation: div}
spec:
  scaleTargetRef: {apiVersion: apps/v1, kind: Deployment, name: worker-div}
  minReplicas: 1
  maxReplicas: 8
  metrics:
  - type: External
    external:
      metric: {name: tally_layer_depth, selector: {matchLabels: {operation: div}}}
      target: {type: AverageValue, averageValue: "4"}
