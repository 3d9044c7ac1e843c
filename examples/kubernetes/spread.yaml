# A patch that spreads the pods over all nodes, including the control plane, so that one node can be killed.
spec:
  template:
    spec:
      tolerations: [{operator: Exists, effect: NoSchedule}]
      topologySpreadConstraints:
        - maxSkew: 1
          topologyKey: kubernetes.io/hostname
          whenUnsatisfiable: DoNotSchedule
          labelSelector: {matchLabels: {app: checkout}}
