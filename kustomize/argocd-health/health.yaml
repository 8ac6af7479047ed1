apiVersion: v1
kind: ConfigMap
metadata:
  name: argocd-cm
data:
  resource.customizations.health.render.kagent.dev_PreparedRevision: |
    local health = {status = "Progressing", message = "Waiting for kagent-apply"}
    if obj.status == nil or obj.status.conditions == nil or obj.status.observedGeneration ~= obj.metadata.generation then
      return health
    end
    for _, condition in ipairs(obj.status.conditions) do
      if condition.type == "Stalled" and condition.status == "True" then
        return {status = "Degraded", message = condition.message}
      elseif condition.type == "Ready" and condition.status == "True" then
        health = {status = "Healthy", message = "New instances use this revision"}
      elseif condition.type == "Ready" then
        health.message = condition.message
      end
    end
    return health
  resource.customizations.health.kubeagents.x-k8s.io_AgentPlugin: |
    local health = {status = "Progressing", message = "Waiting for the kube-agents operator"}
    if obj.status == nil or obj.status.observedGeneration ~= obj.metadata.generation then
      return health
    end
    if obj.status.phase == "Ready" then
      health = {status = "Healthy", message = "The plugin is applied"}
    elseif obj.status.phase == "Degraded" then
      health = {status = "Degraded", message = "The plugin is not applied"}
    end
    for _, condition in ipairs(obj.status.conditions or {}) do
      if condition.type == "Ready" and condition.message ~= nil then
        health.message = condition.message
      end
    end
    return health
