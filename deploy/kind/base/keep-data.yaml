# Whoever applies these manifests may want the platform's data. `tally` turns this on for a platform that only its trials have
# used, and deletes such a one to switch between one member of etcd and three.
apiVersion: v1
kind: Namespace
metadata:
  name: tally-workers
  annotations: {tally.dev/disposable: "off"}
