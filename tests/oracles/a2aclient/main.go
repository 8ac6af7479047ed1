// Holds a conversation through the Go A2A SDK on each interface of an agent card.
// Usage: a2aclient CARD_URL TOKEN. Prints one JSON line for each interface.
// With the single argument `errors`, it runs reportErrors instead.
package main

import (
	"context"
	"encoding/json"
	"errors"
	"log"
	"os"

	"github.com/a2aproject/a2a-go/v2/a2a"
	"github.com/a2aproject/a2a-go/v2/a2aclient"
	"github.com/a2aproject/a2a-go/v2/a2aclient/agentcard"
	a2agrpc "github.com/a2aproject/a2a-go/v2/a2agrpc/v1"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
)

func must[T any](value T, err error) T {
	if err != nil {
		log.Panic(err)
	}
	return value
}

func request(text string) *a2a.SendMessageRequest {
	return &a2a.SendMessageRequest{Message: a2a.NewMessage(a2a.MessageRoleUser, a2a.NewTextPart(text))}
}

func text(artifact *a2a.Artifact) (result string) {
	for _, part := range artifact.Parts {
		result += part.Text()
	}
	return result
}

func converse(ctx context.Context, client *a2aclient.Client) map[string]any {
	first := must(client.SendMessage(ctx, request("one"))).(*a2a.Task)
	streamed := ""
	for event, err := range client.SendStreamingMessage(ctx, request("two")) {
		if update, ok := must(event, err).(*a2a.TaskArtifactUpdateEvent); ok {
			if !update.Append {
				streamed = ""
			}
			streamed += text(update.Artifact)
		}
	}
	hold := request("hold")
	hold.Config = &a2a.SendMessageConfig{ReturnImmediately: true}
	held := must(client.SendMessage(ctx, hold)).(*a2a.Task)
	canceled := false
	for event, err := range client.SubscribeToTask(ctx, &a2a.SubscribeToTaskRequest{ID: held.ID}) {
		switch event := must(event, err).(type) {
		case *a2a.Task:
			must(client.CancelTask(ctx, &a2a.CancelTaskRequest{ID: held.ID}))
		case *a2a.TaskStatusUpdateEvent:
			canceled = event.Status.State == a2a.TaskStateCanceled
		}
	}
	_, missing := client.GetTask(ctx, &a2a.GetTaskRequest{ID: "missing"})
	return map[string]any{
		"sent":     text(first.Artifacts[0]),
		"streamed": streamed,
		"stored":   text(must(client.GetTask(ctx, &a2a.GetTaskRequest{ID: first.ID})).Artifacts[0]),
		"canceled": canceled,
		"listed":   must(client.ListTasks(ctx, &a2a.ListTasksRequest{})).Tasks[0].ID == held.ID,
		"notFound": errors.Is(missing, a2a.ErrTaskNotFound),
	}
}

func main() {
	if os.Args[1] == "errors" {
		reportErrors()
		return
	}
	bearer := "Bearer " + os.Args[2]
	ctx := a2aclient.AttachServiceParams(context.Background(), a2aclient.ServiceParams{"authorization": {bearer}})
	card := must(agentcard.DefaultResolver.Resolve(ctx, os.Args[1], agentcard.WithRequestHeader("Authorization", bearer)))
	plaintext := a2agrpc.WithGRPCTransport(grpc.WithTransportCredentials(insecure.NewCredentials()))
	// Only the extended card lists gRPC.
	card = must(must(a2aclient.NewFromCard(ctx, card)).GetExtendedAgentCard(ctx, &a2a.GetExtendedAgentCardRequest{}))
	for _, endpoint := range card.SupportedInterfaces {
		if endpoint.ProtocolVersion != a2a.Version {
			continue
		}
		single := *card
		single.SupportedInterfaces = []*a2a.AgentInterface{endpoint}
		result := converse(ctx, must(a2aclient.NewFromCard(ctx, &single, plaintext)))
		result["binding"] = endpoint.ProtocolBinding
		must(0, json.NewEncoder(os.Stdout).Encode(result))
	}
}
