# A new pod would have an empty volume, so newer manifests leave etcd's pod as it is. They take effect after `tally down --delete-data`.
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: etcd
  namespace: tally-store
spec:
  updateStrategy: {type: RollingUpdate, rollingUpdate: {partition: 1}}
