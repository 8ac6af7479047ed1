apiVersion: apps/v1
kind: Deployment
metadata:
  name: kagent-apply
spec:
  replicas: 2
  selector:
    matchLabels:
      app.kubernetes.io/name: kagent-apply
  strategy:
    rollingUpdate:
      maxSurge: 1
      maxUnavailable: 0
  template:
    spec:
      serviceAccountName: kagent-apply
      automountServiceAccountToken: false
      enableServiceLinks: false
      # Covers the preStop sleep, the `drain` time in settings.yaml, and final cleanup.
      terminationGracePeriodSeconds: 45
      securityContext:
        runAsNonRoot: true
        runAsUser: 65532
        runAsGroup: 65532
        fsGroup: 65532
        seccompProfile:
          type: RuntimeDefault
      topologySpreadConstraints:
      - topologyKey: kubernetes.io/hostname
        maxSkew: 1
        whenUnsatisfiable: ScheduleAnyway
        labelSelector:
          matchLabels:
            app.kubernetes.io/name: kagent-apply
        matchLabelKeys: [pod-template-hash]
      - topologyKey: topology.kubernetes.io/zone
        maxSkew: 1
        whenUnsatisfiable: ScheduleAnyway
        labelSelector:
          matchLabels:
            app.kubernetes.io/name: kagent-apply
        matchLabelKeys: [pod-template-hash]
      containers:
      - name: kagent-apply
        # There is no default image, so the API server rejects this Deployment until a patch sets one.
        args: [serve, --config, /etc/kagent-apply/settings/settings.yaml]
        env:
        - name: KAGENT_APPLY_STORE
          valueFrom:
            secretKeyRef:
              name: kagent-apply-store
              key: url
        - name: HOME
          value: /var/lib/kagent-apply
        # Git credentials, from the optional Secret `kagent-apply-git`.
        - name: NETRC
          value: /etc/kagent-apply/git/netrc
        ports:
        - name: grpc
          containerPort: 8084
        - name: http
          containerPort: 8083
        - name: tools
          containerPort: 8085
        - name: metrics
          containerPort: 8086
        # Allow five minutes for database migrations.
        startupProbe:
          httpGet:
            path: /livez
            port: metrics
          periodSeconds: 5
          timeoutSeconds: 5
          failureThreshold: 60
        # Use HTTP because the kubelet's gRPC probe does not support TLS.
        readinessProbe:
          httpGet:
            path: /readyz
            port: metrics
          periodSeconds: 5
          timeoutSeconds: 4
          failureThreshold: 2
        livenessProbe:
          httpGet:
            path: /livez
            port: metrics
          periodSeconds: 10
          timeoutSeconds: 5
          failureThreshold: 6
        lifecycle:
          preStop:
            # Give clients and proxies time to notice that the endpoint was removed.
            sleep:
              seconds: 10
        securityContext:
          readOnlyRootFilesystem: true
          allowPrivilegeEscalation: false
          privileged: false
          capabilities:
            drop: [ALL]
        resources:
          requests:
            cpu: 100m
            memory: 256Mi
            ephemeral-storage: 64Mi
          limits:
            memory: 1Gi
            ephemeral-storage: 2Gi
        volumeMounts:
        - name: settings
          mountPath: /etc/kagent-apply/settings
          readOnly: true
        - name: tls
          mountPath: /etc/kagent-apply/tls
          readOnly: true
        - name: substrate
          mountPath: /etc/kagent-apply/substrate
          readOnly: true
        - name: git
          mountPath: /etc/kagent-apply/git
          readOnly: true
        - name: state
          mountPath: /var/lib/kagent-apply
        - name: tmp
          mountPath: /tmp
      volumes:
      - name: settings
        configMap:
          name: kagent-apply
      - name: tls
        secret:
          secretName: kagent-apply-tls
          defaultMode: 0440
      # Substrate issues this CA bundle and client certificate, and the kubelet renews them.
      - name: substrate
        projected:
          defaultMode: 0440
          sources:
          - clusterTrustBundle:
              signerName: servicedns.podcert.ate.dev/identity
              labelSelector:
                matchLabels:
                  podcert.ate.dev/canarying: live
              path: ca.crt
          - podCertificate:
              signerName: podidentity.podcert.ate.dev/identity
              keyType: ECDSAP256
              credentialBundlePath: client.pem
      - name: git
        secret:
          secretName: kagent-apply-git
          defaultMode: 0440
          optional: true
      # A cache of Git data and revisions. All durable state is in the database.
      - name: state
        emptyDir:
          sizeLimit: 1Gi
      - name: tmp
        emptyDir:
          sizeLimit: 256Mi
