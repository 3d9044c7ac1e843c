# A live HorizontalPodAutoscaler by CPU.
apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component
components: [../deployments]
resources: [autoscalers.yaml]
# Its target is a share of the request, and the usual 10m would make every load look like too much.
patches:
- target: {kind: Deployment, labelSelector: app.kubernetes.io/component=worker}
  patch: |-
    - {op: replace, path: /spec/template/spec/containers/0/resources/requests/cpu, value: 100m}
