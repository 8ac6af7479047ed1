// Holds a conversation through the JavaScript A2A SDK on each interface of an agent card.
// Arguments: AGENT_URL TOKEN. Prints one JSON line for each interface.
import { ListTasksRequest, SendMessageRequest, TaskState } from "@a2a-js/sdk";
import { ClientFactory, DefaultAgentCardResolver, JsonRpcTransportFactory, RestTransportFactory } from "@a2a-js/sdk/client";
import { GrpcTransportFactory } from "@a2a-js/sdk/client/grpc";

const [url, token] = process.argv.slice(-2);
const headers = { authorization: `Bearer ${token}` };
const options = { serviceParameters: headers };
const text = (artifact) => artifact.parts.map((part) => part.content.value).join("");
const request = (text, configuration) =>
  SendMessageRequest.fromJSON({
    message: { messageId: crypto.randomUUID(), role: "ROLE_USER", parts: [{ text }] },
    configuration,
  });

async function converse(client) {
  const first = await client.sendMessage(request("one"), options);
  let streamed = "";
  for await (const { payload } of client.sendMessageStream(request("two"), options)) {
    if (payload.$case === "artifactUpdate") streamed = (payload.value.append ? streamed : "") + text(payload.value.artifact);
  }
  const held = await client.sendMessage(request("hold", { returnImmediately: true }), options);
  let canceled = false;
  for await (const { payload } of client.resubscribeTask({ id: held.id }, options)) {
    if (payload.$case === "task") await client.cancelTask({ id: held.id }, options);
    canceled = payload.value.status?.state === TaskState.TASK_STATE_CANCELED;
  }
  return {
    sent: text(first.artifacts[0]),
    streamed,
    stored: text((await client.getTask({ id: first.id }, options)).artifacts[0]),
    canceled,
    listed: (await client.listTasks(ListTasksRequest.fromJSON({}), options)).tasks[0].id === held.id,
    notFound: await client.getTask({ id: "missing" }, options).catch((error) => error.name.includes("TaskNotFound")),
  };
}

const cardResolver = new DefaultAgentCardResolver({ fetchImpl: (target) => fetch(target, { headers }) });
for (const transport of [new JsonRpcTransportFactory(), new RestTransportFactory(), new GrpcTransportFactory()]) {
  const path = transport.protocolName === "GRPC" ? "extendedAgentCard" : undefined;
  const client = await new ClientFactory({ transports: [transport], cardResolver }).createFromUrl(url, path);
  console.log(JSON.stringify({ binding: transport.protocolName, ...(await converse(client)) }));
}
