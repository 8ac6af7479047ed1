# No agent labelled prod changes the cluster without approval.
package main

deny contains sprintf("production: %s can %s", [agent.id, entry.summary]) if {
	some agent in input.agents
	some label in {"env", "environment"}
	agent.labels[label] in {"prod", "production"}
	some entry in agent.abilities
	entry.ability in {"change-cluster", "unknown"}
	not entry.approval
}
