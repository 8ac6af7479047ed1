# No agent can both read Secrets and send data out without approval. One line in a Pod's log could tell it to.
package main

deny contains sprintf("leaks: %s may be able to read Secrets and send them out", [agent.id]) if {
	some agent in input.agents
	unguarded := {entry.ability | some entry in agent.abilities; not entry.approval}
	count(unguarded & {"read-secrets", "unknown"}) > 0
	count(unguarded & {"send-data", "unknown"}) > 0
}
