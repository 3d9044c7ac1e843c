# One control-plane node and one worker. `cluster.sh` appends the settings that depend on the node image.
kind: Cluster
apiVersion: kind.x-k8s.io/v1alpha4
nodes:
- role: control-plane
  # The gateway's node port, on a free port of loopback, so that no port-forward is in the data path.
  extraPortMappings:
  - {containerPort: 30080, hostPort: 0, listenAddress: 127.0.0.1, protocol: TCP}
- role: worker
