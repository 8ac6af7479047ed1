"""Work out what each agent can do in one commit. See docs/reference/abilities.md and risk.md.

    commit → environments → profiles → grants → head minus base → findings

Three modules explain any verdict of `--fail-on risk`: `rules` lists the grants of a commit, `grants` says
when one covers another, and `comparison` subtracts those of the base from those of the head.

The others supply the facts. `environments` tells clusters apart, and `profiles` reads an agent's manifests.
`servers`, `catalog`, `claims`, `rbac` and `powers` turn a tool into abilities. `pods` reads workloads, and
`entrances` reads the ways in. `findings` words the result, and `report` and `table` serve `show`.
"""
