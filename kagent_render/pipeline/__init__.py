"""Run the steps that turn the manifests of a project into rendered files.

1. `projects` finds and opens each directory that has a `kagent-render.yaml`.
2. `compile` runs the compiler on the manifests, artifacts and plugin images that `inputs` supplies.
3. `agents` builds the files of each agent, as an `AgentResult`, and `plan` lays them out.
4. `drift` compares them with the existing output.

`check` runs these steps and is the best place to start reading. `render` also writes the files.
Both return a `ProjectReport`.
"""
