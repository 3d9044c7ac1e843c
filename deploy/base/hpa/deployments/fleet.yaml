# The Deployments' pods are the sets: the fleet adopts them and creates none.
apiVersion: apps/v1
kind: Deployment
metadata:
  name: fleet
  namespace: tally-system
spec:
  template:
    spec:
      containers:
      - name: fleet
        env:
        - {name: TALLY_SETS, value: adopt}
