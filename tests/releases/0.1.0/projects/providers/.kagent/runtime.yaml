# kagent-runtime does not support SAP AI Core, so these agents use another runtime.
apiVersion: render.kagent.dev/v1alpha1
kind: CapabilityRecord
metadata: {name: other}
spec:
  version: "1"
  adapter: python
  runtime: {name: other, version: "1"}
  images: ["sha256:0000000000000000000000000000000000000000000000000000000000000000"]
  transcript: sha256:1111111111111111111111111111111111111111111111111111111111111111
  capabilities:
    inputModalities: {value: [text], evidence: a fixture}
    outputModalities: {value: [text], evidence: a fixture}
    modelProviders: {value: unproven}
    modelOptions: {value: unproven}
