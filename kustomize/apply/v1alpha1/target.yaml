apiVersion: apps/v1
kind: Deployment
metadata:
  name: kagent-apply
  namespace: kagent
spec:
  template:
    spec:
      containers:
      - name: kagent-apply
        env:
        - name: KAGENT_APPLY_TARGET
          value: ate.dev/v1alpha1
