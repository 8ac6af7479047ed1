# Asks an agent one question on every weekday. The reply is in the Job's log, and in the instance.
apiVersion: batch/v1
kind: CronJob
metadata:
  name: morning-report
spec:
  schedule: "0 7 * * 1-5"
  timeZone: Etc/UTC
  concurrencyPolicy: Forbid
  jobTemplate:
    spec:
      backoffLimit: 3
      activeDeadlineSeconds: 3600
      template:
        spec:
          restartPolicy: Never
          automountServiceAccountToken: false
          securityContext:
            runAsNonRoot: true
            seccompProfile: {type: RuntimeDefault}
          containers:
          - name: send
            image: registry.example.com/kagent-apply:v0.1.0 # Add the digest that the push printed.
            env:
            - {name: AGENT, value: agent-team/runtime/assistant}
            - {name: MESSAGE, value: "Summarize what changed in the team's services since the last working day."}
            # A Job's name ends in its scheduled time, so all the retries of one run have the same name.
            - name: JOB
              valueFrom:
                fieldRef: {fieldPath: "metadata.labels['batch.kubernetes.io/job-name']"}
            command:
            - sh
            - -euc
            - |
              # With the same IDs, a retry gets the same instance, and the reply of the same turn.
              created=$(kagent-apply create "$AGENT" --request-id "$JOB" --color never "$@")
              instance=$(echo "$created" | awk '$1 == "id" { print $2 }')
              kagent-apply send "$instance" "$MESSAGE" --message-id "$JOB" "$@"
            - sh
            args:
            - --server=kagent-apply.kagent:8084
            - --namespace=agent-team
            - --token-file=/etc/client/token
            - --tls-ca=/etc/client/ca.crt
            volumeMounts:
            - {name: client, mountPath: /etc/client, readOnly: true}
            resources:
              requests: {cpu: 100m, memory: 128Mi}
              limits: {memory: 256Mi}
            securityContext:
              allowPrivilegeEscalation: false
              readOnlyRootFilesystem: true
              capabilities: {drop: [ALL]}
          volumes:
          - name: client
            secret: {secretName: kagent-apply-client}
