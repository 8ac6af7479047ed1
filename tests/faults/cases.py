"""All faults that the tests plant in a repository."""

from __future__ import annotations

from tests.faults import agentplugin, agenttemplate, attachment, compatibility, content, documents, harness

SECTIONS = {
    "Harness": harness.CASES,
    "AgentTemplate": agenttemplate.CASES,
    "attachment": attachment.CASES,
    "compatibility": compatibility.CASES,
    "content": content.CASES,
    "documents": documents.CASES,
    "kube-agents": agentplugin.CASES,
}
CASES = {f"{section}: {name}": fault for section, cases in SECTIONS.items() for name, fault in cases.items()}
