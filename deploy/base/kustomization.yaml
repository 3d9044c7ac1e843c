# The base that kind and EKS share. Needs kustomize 5, as in kubectl 1.27 and newer.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
- namespaces.yaml
- quotas.yaml
- rbac.yaml
- network.yaml
- system/gateway.yaml
- system/scheduler.yaml
- system/fleet.yaml
- system/admin.yaml
- system/autoscaler.yaml
- store/etcd.yaml
generatorOptions:
  disableNameSuffixHash: true   # `tally up` writes the platform's configuration under these names
  labels: {app.kubernetes.io/part-of: tally, app.kubernetes.io/component: config}
configMapGenerator:
- name: tally-config
  namespace: tally-system
  files: [config/platform.json, config/cluster]
- name: tally-config
  namespace: tally-workers
  files: [config/platform.json, config/cluster]
- name: worker-pod
  namespace: tally-system
  files: [workers/pod.json, workers/image]
- name: agent-pod
  namespace: tally-load
  files: [load/pod.json]
