name: runbooks   # must be the name of the AgentPlugin
version: 1.4.0
description: Looks up the runbook for an alert.
