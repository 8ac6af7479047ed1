# Run these rules with:
#
#   kagent-render show -o json | conftest test --parser json --policy examples/policies -
#
# The other rules can judge only what the locks show, so keep this file with any of them.
package main

deny contains "complete: the input is not version 1 of `kagent-render show -o json`" if {
	not input.version == 1
}

deny contains sprintf("complete: %s", [diagnostic.message]) if {
	some diagnostic in input.diagnostics
	hides_agents(diagnostic)
}

deny contains sprintf("complete: %s calls %s, which this project does not deploy", [agent.id, member.template]) if {
	some agent in input.agents
	some member in agent.agents
	member.external
}

hides_agents(diagnostic) if diagnostic.severity == "error"

hides_agents(diagnostic) if diagnostic.reason == "AgentNotCompiled"
