# Written by kagent-render: edits are replaced.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
  - runtime/block
  - runtime/clerk
  - runtime/fragments
  - runtime/indented
  - runtime/invisible
  - runtime/joined-emoji
  - runtime/number
  - runtime/plain
  - runtime/quotes
  - runtime/unterminated
