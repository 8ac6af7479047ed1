# Written by kagent-render: edits are replaced.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
- actortemplates/chief-runtime-312167c31724.yaml
- actortemplates/chief-runtime-aide-judge-331b8e81fa9f.yaml
- actortemplates/chief-runtime-team-6526377d2ab7.yaml
- revision.lock.yaml
