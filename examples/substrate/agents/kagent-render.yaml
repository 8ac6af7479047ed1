apiVersion: render.kagent.dev/v1alpha1
kind: RenderConfig
spec:
  target: ateapi/v1
  artifacts:
    oci:
      insecure: ["localhost:5001"] # The trial's registry has no TLS.
      # platform: linux/arm64 # Uncomment this on an Arm machine. The default is linux/amd64.
