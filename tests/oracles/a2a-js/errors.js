// Makes each call on standard input, and prints the JavaScript A2A SDK's name for its error and the reason.
import { createInterface } from "node:readline";
import { AgentCard, CancelTaskRequest, SendMessageRequest } from "@a2a-js/sdk";
import { JsonRpcTransportFactory, RestTransportFactory } from "@a2a-js/sdk/client";
import { GrpcTransportFactory } from "@a2a-js/sdk/client/grpc";

const factories = [new JsonRpcTransportFactory(), new RestTransportFactory(), new GrpcTransportFactory()];

const reason = (error) =>
  error.metadata?.reason ?? // an error that the SDK knows, over gRPC or HTTP+JSON
  error.data?.[0].metadata.reason ?? // any error over JSON-RPC
  error.headers?.["x-kagent-reason"] ?? // another error over HTTP+JSON
  error.cause?.metadata?.get("x-kagent-reason")[0]; // another error over gRPC

for await (const line of createInterface({ input: process.stdin })) {
  const { interface: endpoint, method, params, headers } = JSON.parse(line);
  const factory = factories.find((candidate) => candidate.protocolName === endpoint.protocolBinding);
  const transport = await factory.create(endpoint.url, AgentCard.fromJSON({ supportedInterfaces: [endpoint] }));
  const options = { serviceParameters: headers };
  const calls = {
    SendMessage: () => transport.sendMessage(SendMessageRequest.fromJSON(params), options),
    SendStreamingMessage: () => transport.sendMessageStream(SendMessageRequest.fromJSON(params), options).next(),
    CancelTask: () => transport.cancelTask(CancelTaskRequest.fromJSON(params), options),
  };
  const error = await calls[method]().catch((caught) => caught);
  console.log(JSON.stringify([error.reason, reason(error)]));
}
