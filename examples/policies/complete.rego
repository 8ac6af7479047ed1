# The other rules can judge only what was reviewed, so keep this one with any of them.
package main

deny contains "complete: the input is not version 1 of `kagent-render show -o json`" if {
	not input.version == 1
}

deny contains sprintf("complete: %s is unreviewed: %s", [file.path, file.reason]) if {
	some file in input.unreviewed
}

deny contains sprintf("complete: %s", [diagnostic.message]) if {
	some diagnostic in input.diagnostics
	diagnostic.severity == "error"
}

deny contains sprintf("complete: %s can %s: %s", [agent.id, entry.summary, entry.via[0]]) if {
	some agent in input.agents
	some entry in agent.abilities
	entry.ability == "unknown"
	not entry.approval
}
