"""A client that uses generated stubs. Usage: `upstream_client.py STUB_DIRECTORY ADDRESS`.

It runs in a separate process because protobuf cannot load the same message names twice.
"""

from __future__ import annotations

import importlib
import sys

import grpc


def main(directory: str, address: str) -> None:
    """Create, list and delete an instance."""
    sys.path.insert(0, directory)
    api = importlib.import_module("kagent.api.v1alpha1.agent_instances_pb2")
    stubs = importlib.import_module("kagent.api.v1alpha1.agent_instances_pb2_grpc")
    with grpc.insecure_channel(address) as channel:
        stub = stubs.AgentInstanceServiceStub(channel)
        made = stub.CreateAgentInstance(
            api.CreateAgentInstanceRequest(
                namespace="payments", harness="python-runtime", agent_template="triage", request_id="once"
            ),
            timeout=60,
        ).agent_instance
        listed = stub.ListAgentInstances(api.ListAgentInstancesRequest(namespace="payments"), timeout=60)
        name = {"namespace": made.namespace, "agent_instance_id": made.id}
        gone = stub.DeleteAgentInstance(api.DeleteAgentInstanceRequest(**name), timeout=60).agent_instance
        print(made.agent_template.name, api.AgentInstanceState.Name(made.state))
        print(len(listed.agent_instances), api.AgentInstanceState.Name(gone.state))


if __name__ == "__main__":
    main(sys.argv[1], sys.argv[2])
