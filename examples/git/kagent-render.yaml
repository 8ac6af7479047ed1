apiVersion: render.kagent.dev/v1alpha1
kind: RenderConfig
spec:
  target: ateapi/v1
  substrate:
    # Before you deploy, set your WorkerPool. A Harness may name another one.
    workerPool: default
