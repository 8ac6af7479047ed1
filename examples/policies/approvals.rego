# A tool needs approval unless its pin says that it only reads. A tool without a pin may do anything.
package main

deny contains sprintf("approvals: %s can call %s/%s without approval", [agent.id, server.name, tool.name]) if {
	some agent in input.agents
	some member in agent.agents
	some server in member.servers
	some tool in server.tools
	not tool.requireApproval
	tool.access != "read-only"
}
