# Every role that uses the queues assumes the same IAM role, whose policy is ../sqs-policy.json. Applied after the components that
# add service accounts, so that it covers those too.
apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component
patches:
- target: {kind: ServiceAccount, namespace: tally-system}
  patch: |-
    - op: add
      path: /metadata/annotations
      value: {eks.amazonaws.com/role-arn: "arn:aws:iam::111122223333:role/tally-queues"}
