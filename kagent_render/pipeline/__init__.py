"""Run the steps that turn the manifests of a project into rendered files.

1. `projects` finds and opens each directory that has a `kagent-render.yaml`.
2. `compiler.prepare` compiles the manifests, with artifacts from `fetch` and plugin images from `images`.
3. `agents` builds the files of each agent, as an `AgentResult`, and `plan` lays them out.
4. `drift` compares them with the existing output.

`check` runs these steps and is the best place to start reading. `render` also writes the files.
Both return a `ProjectReport`.
"""
