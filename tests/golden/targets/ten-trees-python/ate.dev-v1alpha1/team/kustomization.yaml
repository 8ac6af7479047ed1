# Written by kagent-render: edits are replaced.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
  - runtime/aide
  - runtime/caller
  - runtime/chief
  - runtime/crew
  - runtime/different
  - runtime/headers
  - runtime/helper
  - runtime/incident
  - runtime/judge
  - runtime/opener
  - runtime/pair
  - runtime/plain
  - runtime/strange
  - runtime/templated
  - runtime/thinker
  - runtime/twice
  - runtime/unusual
