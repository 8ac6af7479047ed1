"""Run the steps that turn the manifests of a project into rendered files.

1. `opening` finds and opens each directory that has a `kagent-render.yaml`.
2. `inputs` reads its manifests, artifacts and plugin images.
3. `compile` runs the compiler on them.
4. `planning` builds the files of each agent, as an `AgentResult`, and lays them out.
5. `safety` looks for mistakes that the compiler cannot see, such as an agent that is removed by accident.
6. `reporting` explains the errors, and how the existing output differs.

The steps share the types in `model`, and reach the output directory through `output`.

`check` runs these steps and is the best place to start reading. `render` also writes the files. Both return a
`ProjectReport`. `preview` and `servers` give a compiled project to the tools that run on a laptop.
"""
