# The platform scales itself: its configured policy decides, and the fleet creates the pods.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources: [../../base]
