"""Work out what each agent can do. See docs/reference/abilities.md.

`catalog` says which API requests a tool can make, and `rbac` says which of them its account may make.
`powers` turns those into abilities. `servers` does this for each tool of an MCP server, and `profiles` for a
whole agent. `comparison` and `risk` serve `diff`, and `report` serves `show`.
"""
