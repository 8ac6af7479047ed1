# Maintained by hand. tests/cluster checks that these CRDs and kagent-render accept the same objects.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
- kagent.dev_agenttemplates.yaml
- kagent.dev_harnesses.yaml
- kubeagents.x-k8s.io_agentplugins.yaml
- ../crds
