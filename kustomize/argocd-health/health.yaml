apiVersion: v1
kind: ConfigMap
metadata:
  name: argocd-cm
data:
  resource.customizations.health.ate.dev_ActorTemplate: |
    local health = {status = "Progressing", message = "Waiting for the golden snapshot"}
    if obj.status == nil or obj.status.phase == nil then
      return health
    end
    local phase = obj.status.phase
    if phase == "Ready" then
      health.status = "Healthy"
      health.message = "The golden snapshot is taken"
    elseif phase == "Failed" then
      health.status = "Degraded"
      health.message = "The golden snapshot could not be taken"
      if obj.status.conditions ~= nil then
        for _, condition in ipairs(obj.status.conditions) do
          if condition.status == "False" and condition.message ~= nil and condition.message ~= "" then
            health.message = condition.message
          end
        end
      end
    end
    return health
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
