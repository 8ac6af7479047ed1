apiVersion: apps/v1
kind: Deployment
metadata:
  name: argocd-repo-server
spec:
  template:
    spec:
      # No container in this pod needs the Kubernetes API.
      automountServiceAccountToken: false
      containers:
      - name: kagent-render-next
        image: kagent-render-next
        command: [/var/run/argocd/argocd-cmp-server]
        env:
        # Both paths are on the volume because the root filesystem is read-only.
        - name: HOME
          value: /tmp/home
        - name: XDG_CACHE_HOME
          value: /tmp/cache
        securityContext:
          runAsNonRoot: true
          runAsUser: 999
          runAsGroup: 999
          readOnlyRootFilesystem: true
          allowPrivilegeEscalation: false
          privileged: false
          capabilities:
            drop: [ALL]
          seccompProfile:
            type: RuntimeDefault
        resources:
          requests:
            cpu: 100m
            memory: 128Mi
          limits:
            memory: 1Gi
        volumeMounts:
        - name: var-files
          mountPath: /var/run/argocd
        - name: plugins
          mountPath: /home/argocd/cmp-server/plugins
        - name: kagent-render-next-plugin
          mountPath: /home/argocd/cmp-server/config/plugin.yaml
          subPath: plugin.yaml
          readOnly: true
        - name: kagent-render-next-tmp
          mountPath: /tmp
      volumes:
      - name: kagent-render-next-plugin
        configMap:
          name: kagent-render-next-plugin
      - name: kagent-render-next-tmp
        emptyDir:
          sizeLimit: 2Gi
