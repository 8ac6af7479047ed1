apiVersion: render.kagent.dev/v1alpha1
kind: RenderConfig
spec:
  target: ateapi/v1
  substrate:
    # Use Substrate's own bucket. A Harness's snapshot location needs `PerTemplateSnapshotLocation` here.
    previewGates: []
