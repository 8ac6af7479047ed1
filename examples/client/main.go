// Creates an instance, sends it a message, asks before each tool call that needs approval, and prints the reply.
// It resumes the reply if the connection breaks. docs/guides/clients.md says how to build it.
package main

import (
	"context"
	"crypto/rand"
	"errors"
	"flag"
	"fmt"
	"io"
	"log"
	"os"
	"slices"
	"strconv"
	"time"

	"github.com/a2aproject/a2a-go/v2/a2a"
	"github.com/a2aproject/a2a-go/v2/a2aclient"
	a2agrpc "github.com/a2aproject/a2a-go/v2/a2agrpc/v1"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/metadata"

	api "example.com/agent-client/gen/go/kagent/api/v1alpha1"
)

const (
	// The metadata key of kagent's extension for approvals.
	approvalsKey = "https://kagent.dev/extensions/hitl/v1"
	// The metadata key of the problems that did not stop a task.
	noticesKey  = "kagent.dev/notices"
	maxFailures = 60
)

// The empty reason stands for an error from the network or a proxy.
var temporaryReasons = []string{
	"", "AUTHENTICATION_UNAVAILABLE", "DEADLINE_EXCEEDED", "LIMIT_EXCEEDED", "NOT_DELIVERED",
	"OPERATION_ABANDONED", "OPERATION_IN_PROGRESS", "REVISION_UNKNOWN", "SERVER_STOPPING", "DATABASE_UNAVAILABLE",
	"SUBSTRATE_DENIED", "SUBSTRATE_UNAVAILABLE", "TEMPLATES_NOT_READY", "TOO_MANY_OPERATIONS",
}

func main() {
	server := flag.String("server", "127.0.0.1:8084", "the gRPC address of the server or its proxy")
	namespace := flag.String("namespace", "agent-team", "the agent's namespace")
	harness := flag.String("harness", "python-runtime", "the agent's Harness")
	agent := flag.String("agent", "assistant", "the name of the agent")
	flag.Parse()
	log.SetFlags(0)

	ctx := context.Background()
	if token := os.Getenv("TOKEN"); token != "" {
		ctx = metadata.AppendToOutgoingContext(ctx, "authorization", "Bearer "+token)
		ctx = a2aclient.AttachServiceParams(ctx, a2aclient.ServiceParams{"authorization": {"Bearer " + token}})
	}
	// Use credentials.NewTLS for a server on another machine.
	plaintext := grpc.WithTransportCredentials(insecure.NewCredentials())
	connection, err := grpc.NewClient(*server, plaintext)
	exitOn(err)

	// If you retry this call, send the same request ID again, so that you get the same instance instead of a second one.
	created, err := api.NewAgentInstanceServiceClient(connection).CreateAgentInstance(ctx,
		&api.CreateAgentInstanceRequest{
			Namespace: *namespace, Harness: *harness, AgentTemplate: *agent, RequestId: rand.Text(),
		})
	exitOn(err)

	// The tenant tells the A2A SDK which instance to talk to.
	endpoint := a2a.NewAgentInterface(*server, a2a.TransportProtocolGRPC)
	endpoint.Tenant = *namespace + "/" + created.AgentInstance.Id
	client, err := a2aclient.NewFromEndpoints(ctx, []*a2a.AgentInterface{endpoint},
		a2agrpc.WithGRPCTransport(plaintext))
	exitOn(err)

	current := &turn{client: client}
	exitOn(current.send(ctx, a2a.NewMessage(a2a.MessageRoleUser, a2a.NewTextPart(flag.Arg(0)))))
	for current.status.State == a2a.TaskStateInputRequired {
		exitOn(current.send(ctx, current.askForApproval()))
	}
	if current.status.State != a2a.TaskStateCompleted {
		if current.status.Message != nil {
			log.Print(text(current.status.Message.Parts))
		}
		log.Fatalf("the task is in the state %s", current.status.State)
	}
	fmt.Println(current.reply)
}

// A turn holds what the client has received of one task.
type turn struct {
	client    *a2aclient.Client
	taskID    a2a.TaskID
	status    a2a.TaskStatus
	reply     string
	lastEvent int
	notices   []string
}

// send delivers a message, and follows its task until the task ends or needs an answer.
//
// The first event of the stream is the new task, the following ones are pieces of the reply, and the last one is the
// task's status. A stream can break, for example during a rolling restart of the server, but its task keeps running.
func (t *turn) send(ctx context.Context, message *a2a.Message) error {
	accepted := false
	for failures := 1; ; failures++ {
		// Until an event arrives, repeat the message. Its ID keeps the agent from running it twice.
		events := t.client.SendStreamingMessage(ctx, &a2a.SendMessageRequest{Message: message})
		if accepted {
			// Ask for the events after the last one that arrived. Any replica of the server can answer.
			after := a2aclient.ServiceParams{"x-kagent-after-event": {strconv.Itoa(t.lastEvent)}}
			events = t.client.SubscribeToTask(a2aclient.AttachServiceParams(ctx, after),
				&a2a.SubscribeToTaskRequest{ID: t.taskID})
		}
		failure := io.ErrUnexpectedEOF
		for event, err := range events {
			if err != nil {
				failure = err
				break
			}
			accepted, failures = true, 1
			t.apply(event)
			if t.status.State != a2a.TaskStateWorking && t.status.State != a2a.TaskStateSubmitted {
				return nil
			}
		}
		if failures == maxFailures || !slices.Contains(temporaryReasons, reason(failure)) {
			return failure
		}
		log.Printf("reconnecting after event %d: %v", t.lastEvent, failure)
		time.Sleep(time.Second)
	}
}

func (t *turn) apply(event a2a.Event) {
	// Every event has a sequence number, from which a broken stream can resume.
	if number, ok := event.Meta()["kagent.dev/event"].(float64); ok {
		t.lastEvent = int(number)
	}
	// A notice can be the only sign that the model missed a part of the conversation, so always show it.
	// Each event that pauses or ends the task lists all of its notices so far.
	notices, _ := event.Meta()[noticesKey].([]any)
	for _, value := range notices {
		if notice, ok := value.(string); ok && !slices.Contains(t.notices, notice) {
			t.notices = append(t.notices, notice)
			log.Printf("Notice: %s", notice)
		}
	}
	switch event := event.(type) {
	case *a2a.Task:
		t.taskID, t.status = event.ID, event.Status
	case *a2a.TaskStatusUpdateEvent:
		t.status = event.Status
	case *a2a.TaskArtifactUpdateEvent:
		// Just before the last status, the server sends the whole reply once more, without Append.
		if !event.Append {
			t.reply = ""
		}
		t.reply += text(event.Artifact.Parts)
	}
}

// askForApproval shows each waiting tool call, and returns the message that carries the user's decisions.
// That message must go to the same task, with one decision for each call. The rest of the reply arrives in its stream.
func (t *turn) askForApproval() *a2a.Message {
	request, ok := t.status.Message.Metadata[approvalsKey].(map[string]any)
	if !ok {
		log.Fatalf("the agent asks a question: %s", text(t.status.Message.Parts))
	}
	var approvals []any
	for _, tool := range request["tools"].([]any) {
		call := tool.(map[string]any)
		// Never show "args": it rounds large integers, so the user could approve something other than what will run.
		fmt.Printf("Approve %s %s", call["name"], call["args_json"])
		if server, _ := call["server"].(string); server != "" {
			fmt.Printf(" on %s", server)
		}
		fmt.Print("? [y/n] ")
		var typed string
		fmt.Scanln(&typed)
		approvals = append(approvals, map[string]any{"id": call["id"], "approved": typed == "y"})
	}
	answer := a2a.NewMessage(a2a.MessageRoleUser, a2a.NewTextPart("Here are my decisions."))
	answer.TaskID = t.taskID
	answer.Metadata = map[string]any{
		approvalsKey: map[string]any{"type": "tool_approval_response", "approvals": approvals},
	}
	return answer
}

// reason returns the server's reason code for an error, such as TASK_IN_PROGRESS, or "" if it has none.
func reason(err error) string {
	var failure *a2a.Error
	if !errors.As(err, &failure) {
		return ""
	}
	details, _ := failure.ErrorInfo().Value["metadata"].(map[string]string)
	return details["reason"]
}

func text(parts a2a.ContentParts) string {
	joined := ""
	for _, part := range parts {
		joined += part.Text()
	}
	return joined
}

func exitOn(err error) {
	if err != nil {
		log.Fatal(err)
	}
}
