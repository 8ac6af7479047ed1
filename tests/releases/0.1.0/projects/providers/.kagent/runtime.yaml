# kagent-runtime does not support SAP AI Core, so these agents use another runtime.
apiVersion: render.kagent.dev/v1alpha1
kind: CapabilityRecord
metadata: {name: other}
spec:
  sameAs: kagent-adk-0.10.4
  images: ["sha256:0000000000000000000000000000000000000000000000000000000000000000"]
  capabilities:
    modelProviders: {value: unproven}
    modelOptions: {value: unproven}
