// Holds a conversation through the JavaScript SDK, which is pinned in tests/oracles/a2a-js.
import { SendMessageRequest } from "@a2a-js/sdk";
import { ClientFactory, ClientFactoryOptions, DefaultAgentCardResolver } from "@a2a-js/sdk/client";

const headers = { authorization: `Bearer ${process.env.AGENT_TOKEN}` };
const cardResolver = new DefaultAgentCardResolver({ fetchImpl: (url) => fetch(url, { headers }) });
const client = await new ClientFactory({ ...ClientFactoryOptions.default, cardResolver }).createFromUrl(process.env.AGENT_URL);
const replies = [];
let task = {};
for (const text of process.argv.slice(1)) {
  const message = { messageId: crypto.randomUUID(), contextId: task.contextId, role: "ROLE_USER", parts: [{ text }] };
  task = await client.sendMessage(SendMessageRequest.fromJSON({ message }), { serviceParameters: headers });
  replies.push((task.status.message ?? task.artifacts[0]).parts.map((part) => part.content.value).join(""));
}
console.log(JSON.stringify(replies));
