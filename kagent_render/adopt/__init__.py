"""Work out the configuration that `kagent-render init` writes for a directory that already has agents.

`survey` finds the agents and what builds them, with the help of `deployers` for Flux and Argo CD.
`environments` decides whether they need one project or several, and `proposal` writes the settings of each.
"""
