"""Work out what each agent can do in one commit, and which of that is new since another commit.

    commit → environments → profiles → grants → head minus base → findings

- An *environment* is the set of objects that one cluster gets, such as everything in a `prod` overlay.
- A *profile* holds the facts about one agent in one environment: its tools, servers, Pods and credentials.
- A *grant* is one thing that a commit allows, such as "this agent can delete Pods without approval".
- A *finding* reports grants that the proposed commit (the head) has and the current one (the base) lacks.
  Any finding fails `--fail-on risk`.

To understand a verdict, read three modules: `rules` lists the grants of a commit, `grants` says when one
grant covers another, and `comparison` subtracts the grants of the base from those of the head.

The other modules supply the facts. `environments` tells clusters apart, and `profiler` reads an agent's
manifests into the records of `profiles`. `servers`, `catalog`, `claims`, `rbac` and `powers` work out what a
tool can do. `pods` reads workloads, and `installation` the settings of kagent's controller. `entrances` finds
the ways to reach an agent, such as an Ingress, and `restrictions` and `checks` find what protects them.
`findings` and `report` put the results into words. For the user's view, see docs/reference/abilities.md and
docs/reference/risk.md.
"""
