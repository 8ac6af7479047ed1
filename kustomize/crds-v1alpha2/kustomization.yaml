# The CRDs in ../crds-v1alpha3, serving Harness and AgentTemplate in v1alpha2 instead of v1alpha3.
# Choose one version per cluster; see docs/design/decisions.md.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
- ../crds-v1alpha3
patches:
- target:
    kind: CustomResourceDefinition
    name: (agenttemplates|harnesses)\.kagent\.dev
  patch: |
    - {op: test, path: /spec/versions/1/name, value: v1alpha2}
    - {op: replace, path: /spec/versions/0/served, value: false}
    - {op: replace, path: /spec/versions/0/storage, value: false}
    - {op: replace, path: /spec/versions/1/served, value: true}
    - {op: replace, path: /spec/versions/1/storage, value: true}
