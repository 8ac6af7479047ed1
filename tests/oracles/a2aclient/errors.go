package main

import (
	"context"
	"encoding/json"
	"errors"
	"iter"
	"net/http"
	"net/url"
	"os"

	"github.com/a2aproject/a2a-go/v2/a2a"
	"github.com/a2aproject/a2a-go/v2/a2aclient"
	a2agrpc "github.com/a2aproject/a2a-go/v2/a2agrpc/v1"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
)

type failingCall struct {
	Interface a2a.AgentInterface
	Method    string
	Params    json.RawMessage
	Headers   map[string]string
}

// The JSON-RPC transport drops the body of a response unless its status is 200, which leaves only the header.
type reasonRecorder struct{ reason string }

func (r *reasonRecorder) RoundTrip(request *http.Request) (*http.Response, error) {
	response, err := http.DefaultTransport.RoundTrip(request)
	if err == nil && response.StatusCode != http.StatusOK {
		r.reason = response.Header.Get("x-kagent-reason")
	}
	return response, err
}

func decode[T any](data json.RawMessage) *T {
	value := new(T)
	return must(value, json.Unmarshal(data, value))
}

func firstError(events iter.Seq2[a2a.Event, error]) error {
	for _, err := range events {
		return err
	}
	return nil
}

func (c failingCall) send(transport a2aclient.Transport) (err error) {
	ctx, headers := context.Background(), a2aclient.ServiceParams{}
	for name, value := range c.Headers {
		headers.Append(name, value)
	}
	switch c.Method {
	case "SendMessage":
		_, err = transport.SendMessage(ctx, headers, decode[a2a.SendMessageRequest](c.Params))
	case "SendStreamingMessage":
		err = firstError(transport.SendStreamingMessage(ctx, headers, decode[a2a.SendMessageRequest](c.Params)))
	case "CancelTask":
		_, err = transport.CancelTask(ctx, headers, decode[a2a.CancelTaskRequest](c.Params))
	}
	return err
}

// reportErrors makes each call on standard input, and prints the SDK's name for its error and the reason.
func reportErrors() {
	for input := json.NewDecoder(os.Stdin); input.More(); {
		var call failingCall
		must(0, input.Decode(&call))
		recorder := &reasonRecorder{}
		var transport a2aclient.Transport
		switch address := call.Interface.URL; call.Interface.ProtocolBinding {
		case a2a.TransportProtocolGRPC:
			plaintext := grpc.WithTransportCredentials(insecure.NewCredentials())
			transport = a2agrpc.NewGRPCTransport(must(grpc.NewClient(address, plaintext)))
		case a2a.TransportProtocolJSONRPC:
			transport = a2aclient.NewJSONRPCTransport(address, &http.Client{Transport: recorder})
		default:
			transport = a2aclient.NewRESTTransport(must(url.Parse(address)), nil)
		}
		err := call.send(transport)
		reason := recorder.reason
		if failure, ok := errors.AsType[*a2a.Error](err); ok {
			metadata, _ := failure.ErrorInfo().Value["metadata"].(map[string]string)
			reason = metadata["reason"]
		}
		must(0, json.NewEncoder(os.Stdout).Encode([]string{a2a.ErrorReason(err), reason}))
		must(0, transport.Destroy())
	}
}
