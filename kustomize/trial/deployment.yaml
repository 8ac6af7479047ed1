apiVersion: apps/v1
kind: Deployment
metadata:
  name: kagent-apply
  namespace: kagent
spec:
  # Each Pod has its own SQLite database, so two must never run at once.
  replicas: 1
  strategy: {type: Recreate, rollingUpdate: null}
  template:
    spec:
      automountServiceAccountToken: true
      containers:
      - name: kagent-apply
        image: kagent-apply
        command: [sh, /etc/kagent-apply/settings/start.sh]
        args: null
        env:
        - {name: KAGENT_APPLY_STORE, $patch: delete}
        - {name: KAGENT_APPLY_CONFIG, value: /etc/kagent-apply/settings/settings.yaml}
        - {name: KAGENT_APPLY_TOKEN_FILE, value: /etc/kagent-apply/token/token}
        - name: KAGENT_APPLY_NAMESPACES
          valueFrom:
            fieldRef: {fieldPath: metadata.namespace}
        envFrom:
        - secretRef: {name: kagent-apply-model, optional: true}
        # The kubelet cannot reach a loopback port.
        startupProbe:
          httpGet: null
          exec:
            command: [kagent-apply, revisions]
          timeoutSeconds: 30
        readinessProbe: null
        livenessProbe: null
        lifecycle: null
        ports: null
        volumeMounts:
        - {mountPath: /etc/kagent-apply/tls, $patch: delete}
        - {mountPath: /etc/kagent-apply/substrate, $patch: delete}
        - {mountPath: /etc/kagent-apply/token, name: token, readOnly: true}
      volumes:
      - {name: tls, $patch: delete}
      - {name: substrate, $patch: delete}
      - name: token
        secret:
          secretName: kagent-apply-token
          defaultMode: 0440
