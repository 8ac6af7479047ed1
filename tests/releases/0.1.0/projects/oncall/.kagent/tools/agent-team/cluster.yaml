# Written by `kagent-apply tools pin`. You may add `readOnly: true` to a tool that has no annotations.
apiVersion: render.kagent.dev/v1alpha1
kind: ToolPin
spec:
  tools:
    - name: configuration_view
      description: Get the current Kubernetes configuration content as a kubeconfig YAML
      annotations:
        title: "Configuration: View"
        readOnlyHint: true
        destructiveHint: false
        openWorldHint: true
      inputSchema:
        type: object
        properties:
          minified:
            type: boolean
            description: Return a minified version of the configuration. If set to true, keeps only the current-context and the relevant pieces of the configuration for that context. If set to false, all contexts, clusters, auth-infos, and users are returned in the configuration. (Optional, default true)
    - name: events_list
      description: List Kubernetes events (warnings, errors, state changes) for debugging and troubleshooting in the current cluster from all namespaces
      annotations:
        title: "Events: List"
        readOnlyHint: true
        destructiveHint: false
        openWorldHint: true
      inputSchema:
        type: object
        properties:
          namespace:
            type: string
            description: Optional Namespace to retrieve the events from. If not provided, will list events from all namespaces
    - name: namespaces_list
      description: List all the Kubernetes namespaces in the current cluster
      annotations:
        title: "Namespaces: List"
        readOnlyHint: true
        destructiveHint: false
        openWorldHint: true
      inputSchema:
        type: object
        properties: {}
    - name: nodes_log
      description: Get logs from a Kubernetes node (kubelet, kube-proxy, or other system logs). This accesses node logs through the Kubernetes API proxy to the kubelet
      annotations:
        title: "Node: Log"
        readOnlyHint: true
        destructiveHint: false
        openWorldHint: true
      inputSchema:
        type: object
        properties:
          name:
            type: string
            description: Name of the node to get logs from
          query:
            type: string
            description: 'query specifies services(s) or files from which to return logs (required). Example: "kubelet" to fetch kubelet logs, "/<log-file-name>" to fetch a specific log file from the node (e.g., "/var/log/kubelet.log" or "/var/log/kube-proxy.log")'
          tailLines:
            type: integer
            description: Number of lines to retrieve from the end of the logs (Optional, 0 means all logs)
            default: 100
            minimum: 0
        required:
          - name
          - query
    - name: nodes_stats_summary
      description: Get detailed resource usage statistics from a Kubernetes node via the kubelet's Summary API. Provides comprehensive metrics including CPU, memory, filesystem, and network usage at the node, pod, and container levels. On systems with cgroup v2 and kernel 4.20+, also includes PSI (Pressure Stall Information) metrics that show resource pressure for CPU, memory, and I/O. See https://kubernetes.io/docs/reference/instrumentation/understand-psi-metrics/ for details on PSI metrics
      annotations:
        title: "Node: Stats Summary"
        readOnlyHint: true
        destructiveHint: false
        openWorldHint: true
      inputSchema:
        type: object
        properties:
          name:
            type: string
            description: Name of the node to get stats from
        required:
          - name
    - name: nodes_top
      description: List the resource consumption (CPU and memory) as recorded by the Kubernetes Metrics Server for the specified Kubernetes Nodes or all nodes in the cluster
      annotations:
        title: "Nodes: Top"
        readOnlyHint: true
        destructiveHint: false
        idempotentHint: true
        openWorldHint: true
      inputSchema:
        type: object
        properties:
          label_selector:
            type: string
            description: Kubernetes label selector (e.g. 'node-role.kubernetes.io/worker=') to filter nodes by label (Optional, only applicable when name is not provided)
            pattern: ^([/_.\-A-Za-z0-9=, ()!])+$
          name:
            type: string
            description: Name of the Node to get the resource consumption from (Optional, all Nodes if not provided)
    - name: pods_delete
      description: Delete a Kubernetes Pod in the current or provided namespace with the provided name
      annotations:
        title: "Pods: Delete"
        destructiveHint: true
        idempotentHint: true
        openWorldHint: true
      inputSchema:
        type: object
        properties:
          name:
            type: string
            description: Name of the Pod to delete
          namespace:
            type: string
            description: Namespace to delete the Pod from
        required:
          - name
    - name: pods_exec
      description: Execute a command in a Kubernetes Pod (shell access, run commands in container) in the current or provided namespace with the provided name and command
      annotations:
        title: "Pods: Exec"
        destructiveHint: true
        openWorldHint: true
      inputSchema:
        type: object
        properties:
          command:
            type: array
            items:
              type: string
            description: 'Command to execute in the Pod container. The first item is the command to be run, and the rest are the arguments to that command. Example: ["ls", "-l", "/tmp"]'
          container:
            type: string
            description: Name of the Pod container where the command will be executed (Optional)
          name:
            type: string
            description: Name of the Pod where the command will be executed
          namespace:
            type: string
            description: Namespace of the Pod where the command will be executed
        required:
          - name
          - command
    - name: pods_get
      description: Get a Kubernetes Pod in the current or provided namespace with the provided name
      annotations:
        title: "Pods: Get"
        readOnlyHint: true
        destructiveHint: false
        openWorldHint: true
      inputSchema:
        type: object
        properties:
          name:
            type: string
            description: Name of the Pod
          namespace:
            type: string
            description: Namespace to get the Pod from
        required:
          - name
    - name: pods_list
      description: List all the Kubernetes pods in the current cluster from all namespaces
      annotations:
        title: "Pods: List"
        readOnlyHint: true
        destructiveHint: false
        openWorldHint: true
      inputSchema:
        type: object
        properties:
          fieldSelector:
            type: string
            description: "Optional Kubernetes field selector to filter pods by field values (e.g. 'status.phase=Running', 'spec.nodeName=node1'). Supported fields: metadata.name, metadata.namespace, spec.nodeName, spec.restartPolicy, spec.schedulerName, spec.serviceAccountName, status.phase (Pending/Running/Succeeded/Failed/Unknown), status.podIP, status.nominatedNodeName. Note: CrashLoopBackOff is a container state, not a pod phase, so it cannot be filtered directly. See https://kubernetes.io/docs/concepts/overview/working-with-objects/field-selectors/"
            pattern: ^[.\-A-Za-z0-9]+([=!,]{1,2}[.\-A-Za-z0-9]+)+$
          labelSelector:
            type: string
            description: Optional Kubernetes label selector (e.g. 'app=myapp,env=prod' or 'app in (myapp,yourapp)'), use this option when you want to filter the pods by label
            pattern: ^([/_.\-A-Za-z0-9=, ()!])+$
    - name: pods_list_in_namespace
      description: List all the Kubernetes pods in the specified namespace in the current cluster
      annotations:
        title: "Pods: List in Namespace"
        readOnlyHint: true
        destructiveHint: false
        openWorldHint: true
      inputSchema:
        type: object
        properties:
          fieldSelector:
            type: string
            description: "Optional Kubernetes field selector to filter pods by field values (e.g. 'status.phase=Running', 'spec.nodeName=node1'). Supported fields: metadata.name, metadata.namespace, spec.nodeName, spec.restartPolicy, spec.schedulerName, spec.serviceAccountName, status.phase (Pending/Running/Succeeded/Failed/Unknown), status.podIP, status.nominatedNodeName. Note: CrashLoopBackOff is a container state, not a pod phase, so it cannot be filtered directly. See https://kubernetes.io/docs/concepts/overview/working-with-objects/field-selectors/"
            pattern: ^[.\-A-Za-z0-9]+([=!,]{1,2}[.\-A-Za-z0-9]+)+$
          labelSelector:
            type: string
            description: Optional Kubernetes label selector (e.g. 'app=myapp,env=prod' or 'app in (myapp,yourapp)'), use this option when you want to filter the pods by label
            pattern: ^([/_.\-A-Za-z0-9=, ()!])+$
          namespace:
            type: string
            description: Namespace to list pods from
        required:
          - namespace
    - name: pods_log
      description: Get the logs of a Kubernetes Pod in the current or provided namespace with the provided name
      annotations:
        title: "Pods: Log"
        readOnlyHint: true
        destructiveHint: false
        openWorldHint: true
      inputSchema:
        type: object
        properties:
          container:
            type: string
            description: Name of the Pod container to get the logs from (Optional)
          name:
            type: string
            description: Name of the Pod to get the logs from
          namespace:
            type: string
            description: Namespace to get the Pod logs from
          previous:
            type: boolean
            description: Return previous terminated container logs (Optional)
          tail:
            type: integer
            description: "Number of lines to retrieve from the end of the logs (Optional, default: 100)"
            default: 100
            minimum: 0
        required:
          - name
    - name: pods_run
      description: Run a Kubernetes Pod in the current or provided namespace with the provided container image and optional name
      annotations:
        title: "Pods: Run"
        destructiveHint: false
        openWorldHint: true
      inputSchema:
        type: object
        properties:
          image:
            type: string
            description: Container Image to run in the Pod
          name:
            type: string
            description: Name of the Pod (Optional, random name if not provided)
          namespace:
            type: string
            description: Namespace to run the Pod in
          port:
            type: number
            description: TCP/IP port to expose from the Pod container (Optional, no port exposed if not provided)
        required:
          - image
    - name: pods_top
      description: List the resource consumption (CPU and memory) as recorded by the Kubernetes Metrics Server for the specified Kubernetes Pods in the all namespaces, the provided namespace, or the current namespace
      annotations:
        title: "Pods: Top"
        readOnlyHint: true
        destructiveHint: false
        idempotentHint: true
        openWorldHint: true
      inputSchema:
        type: object
        properties:
          all_namespaces:
            type: boolean
            description: If true, list the resource consumption for all Pods in all namespaces. If false, list the resource consumption for Pods in the provided namespace or the current namespace
            default: true
          label_selector:
            type: string
            description: Kubernetes label selector (e.g. 'app=myapp,env=prod' or 'app in (myapp,yourapp)'), use this option when you want to filter the pods by label (Optional, only applicable when name is not provided)
            pattern: ^([/_.\-A-Za-z0-9=, ()!])+$
          name:
            type: string
            description: Name of the Pod to get the resource consumption from (Optional, all Pods in the namespace if not provided)
          namespace:
            type: string
            description: Namespace to get the Pods resource consumption from (Optional, current namespace if not provided and all_namespaces is false)
    - name: resources_create_or_update
      description: |-
        Create or update a Kubernetes resource in the current cluster by providing a YAML or JSON representation of the resource
        (common apiVersion and kind include: v1 Pod, v1 Service, v1 Node, apps/v1 Deployment, networking.k8s.io/v1 Ingress)
      annotations:
        title: "Resources: Create or Update"
        destructiveHint: true
        idempotentHint: true
        openWorldHint: true
      inputSchema:
        type: object
        properties:
          resource:
            type: string
            description: A JSON or YAML containing a representation of the Kubernetes resource. Should include top-level fields such as apiVersion,kind,metadata, and spec
        required:
          - resource
    - name: resources_delete
      description: |-
        Delete a Kubernetes resource in the current cluster by providing its apiVersion, kind, optionally the namespace, and its name
        (common apiVersion and kind include: v1 Pod, v1 Service, v1 Node, apps/v1 Deployment, networking.k8s.io/v1 Ingress)
      annotations:
        title: "Resources: Delete"
        destructiveHint: true
        idempotentHint: true
        openWorldHint: true
      inputSchema:
        type: object
        properties:
          apiVersion:
            type: string
            description: "apiVersion of the resource (examples of valid apiVersion are: v1, apps/v1, networking.k8s.io/v1)"
          gracePeriodSeconds:
            type: integer
            description: Optional duration in seconds before the object should be deleted. Value must be non-negative integer. The value zero indicates delete immediately. If this value is nil, the default grace period for the specified type will be used
          kind:
            type: string
            description: "kind of the resource (examples of valid kind are: Pod, Service, Deployment, Ingress)"
          name:
            type: string
            description: Name of the resource
          namespace:
            type: string
            description: Optional Namespace to delete the namespaced resource from (ignored in case of cluster scoped resources). If not provided, will delete resource from configured namespace
        required:
          - apiVersion
          - kind
          - name
    - name: resources_get
      description: |-
        Get a Kubernetes resource in the current cluster by providing its apiVersion, kind, optionally the namespace, and its name
        (common apiVersion and kind include: v1 Pod, v1 Service, v1 Node, apps/v1 Deployment, networking.k8s.io/v1 Ingress)
      annotations:
        title: "Resources: Get"
        readOnlyHint: true
        destructiveHint: false
        openWorldHint: true
      inputSchema:
        type: object
        properties:
          apiVersion:
            type: string
            description: "apiVersion of the resource (examples of valid apiVersion are: v1, apps/v1, networking.k8s.io/v1)"
          kind:
            type: string
            description: "kind of the resource (examples of valid kind are: Pod, Service, Deployment, Ingress)"
          name:
            type: string
            description: Name of the resource
          namespace:
            type: string
            description: Optional Namespace to retrieve the namespaced resource from (ignored in case of cluster scoped resources). If not provided, will get resource from configured namespace
        required:
          - apiVersion
          - kind
          - name
    - name: resources_list
      description: |-
        List Kubernetes resources and objects in the current cluster by providing their apiVersion and kind and optionally the namespace and label selector
        (common apiVersion and kind include: v1 Pod, v1 Service, v1 Node, apps/v1 Deployment, networking.k8s.io/v1 Ingress)
      annotations:
        title: "Resources: List"
        readOnlyHint: true
        destructiveHint: false
        openWorldHint: true
      inputSchema:
        type: object
        properties:
          apiVersion:
            type: string
            description: "apiVersion of the resources (examples of valid apiVersion are: v1, apps/v1, networking.k8s.io/v1)"
          fieldSelector:
            type: string
            description: "Optional Kubernetes field selector to filter resources by field values (e.g. 'status.phase=Running', 'metadata.name=myresource'). Supported fields vary by resource type. For Pods: metadata.name, metadata.namespace, spec.nodeName, spec.restartPolicy, spec.schedulerName, spec.serviceAccountName, status.phase (Pending/Running/Succeeded/Failed/Unknown), status.podIP, status.nominatedNodeName. See https://kubernetes.io/docs/concepts/overview/working-with-objects/field-selectors/"
            pattern: ^[.\-A-Za-z0-9]+([=!,]{1,2}[.\-A-Za-z0-9]+)+$
          kind:
            type: string
            description: "kind of the resources (examples of valid kind are: Pod, Service, Deployment, Ingress)"
          labelSelector:
            type: string
            description: Optional Kubernetes label selector (e.g. 'app=myapp,env=prod' or 'app in (myapp,yourapp)'), use this option when you want to filter the resources by label
            pattern: ^([/_.\-A-Za-z0-9=, ()!])+$
          namespace:
            type: string
            description: Optional Namespace to retrieve the namespaced resources from (ignored in case of cluster scoped resources). If not provided, will list resources from all namespaces
        required:
          - apiVersion
          - kind
    - name: resources_scale
      description: Get or update the scale of a Kubernetes resource in the current cluster by providing its apiVersion, kind, name, and optionally the namespace. If the scale is set in the tool call, the scale will be updated to that value. Always returns the current scale of the resource
      annotations:
        title: "Resources: Scale"
        destructiveHint: true
        idempotentHint: true
        openWorldHint: true
      inputSchema:
        type: object
        properties:
          apiVersion:
            type: string
            description: apiVersion of the resource (examples of valid apiVersion are apps/v1)
          kind:
            type: string
            description: "kind of the resource (examples of valid kind are: StatefulSet, Deployment)"
          name:
            type: string
            description: Name of the resource
          namespace:
            type: string
            description: Optional Namespace to get/update the namespaced resource scale from (ignored in case of cluster scoped resources). If not provided, will get/update resource scale from configured namespace
          scale:
            type: integer
            description: Optional scale to update the resources scale to. If not provided, will return the current scale of the resource, and not update it
        required:
          - apiVersion
          - kind
          - name
