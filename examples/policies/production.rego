# No agent labelled `env: prod` runs code, because code can call a server without asking for approval.
package main

deny contains sprintf("production: %s can run code (%s)", [agent.id, sandbox.runsCode]) if {
	some agent in input.agents
	agent.labels.env == "prod"
	some sandbox in agent.sandboxes
	sandbox.runsCode != null
}
