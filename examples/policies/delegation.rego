# No agent delegates to a stronger one. Whoever may talk to the weaker agent would get the other's abilities.
package main

deny contains sprintf("delegation: through a sub-agent, %s can %s", [agent.id, entry.summary]) if {
	some agent in input.agents
	some entry in agent.abilities
	entry.delegated
}
