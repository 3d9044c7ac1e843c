# A patch: one pod on each machine, that of the control plane included, so that a machine can be spared.
spec:
  template:
    spec:
      tolerations: [{operator: Exists, effect: NoSchedule}]
      topologySpreadConstraints:
        - maxSkew: 1
          topologyKey: kubernetes.io/hostname
          whenUnsatisfiable: DoNotSchedule
          labelSelector: {matchLabels: {app: checkout}}
