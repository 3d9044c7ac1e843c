# A platform that survives a lost node: three members of etcd, and two pods of each role (docs/platform/running.md).
apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component
resources: [budgets.yaml, etcd-peers.yaml]
patches:
- {path: roles.yaml, target: {kind: Deployment}}
- {path: spread.yaml, target: {kind: Deployment}}
- {path: spread.yaml, target: {kind: StatefulSet, name: etcd}}
- {path: etcd.yaml, target: {kind: StatefulSet, name: etcd}}
- target: {kind: Service, name: etcd}
  patch: |-
    - {op: replace, path: /metadata/name, value: etcd-cluster}
    - {op: add, path: /spec/clusterIP, value: None}
    # The members must find each other before any of them is ready.
    - {op: add, path: /spec/publishNotReadyAddresses, value: true}
- target: {kind: Role, name: fleet}
  patch: |-
    - {op: add, path: /rules/-, value: {apiGroups: [policy], resources: [poddisruptionbudgets], verbs: [create, patch]}}
# Room for the earlier, single member and the queue server's earlier volume during an upgrade.
- target: {kind: ResourceQuota, name: store}
  patch: |-
    - {op: replace, path: /spec/hard/persistentvolumeclaims, value: "6"}
    - {op: replace, path: /spec/hard/limits.memory, value: 5Gi}
# Tells `tally` to keep this overlay.
- target: {kind: Namespace, name: tally-workers}
  patch: |-
    apiVersion: v1
    kind: Namespace
    metadata: {name: tally-workers, annotations: {tally.dev/highly-available: "on"}}
generatorOptions:
  disableNameSuffixHash: true
configMapGenerator:
- name: tally-services
  namespace: tally-system
  behavior: merge
  literals:
  - TALLY_HIGHLY_AVAILABLE=on
  - TALLY_ETCD_URL=http://etcd-cluster-0.etcd-cluster.tally-store.svc:2379,http://etcd-cluster-1.etcd-cluster.tally-store.svc:2379,http://etcd-cluster-2.etcd-cluster.tally-store.svc:2379
- {name: tally-config, namespace: tally-system, behavior: merge, files: [platform.json]}
- {name: tally-config, namespace: tally-workers, behavior: merge, files: [platform.json]}
