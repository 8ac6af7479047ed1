# Without approval, an agent reads Secrets, changes objects and runs code only in its own namespace.
package main

deny contains sprintf("namespaces: %s can %s", [agent.id, entry.summary]) if {
	some agent in input.agents
	some entry in agent.abilities
	not entry.approval
	some namespace in entry.namespaces
	namespace != agent.namespace
}
