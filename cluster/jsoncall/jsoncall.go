// Package jsoncall adds JSON encoding to RPCs between nodes.
package jsoncall

import (
	"context"
	"encoding/json"
	"fmt"
)

// Call runs an RPC method on any node, including this one.
type Call func(ctx context.Context, node, method string, request []byte) ([]byte, error)

// Do calls a method with a JSON request, and decodes the response into answer.
func (c Call) Do(ctx context.Context, node, method string, request, answer any) error {
	body, err := json.Marshal(request)
	if err != nil {
		return err
	}
	if body, err = c(ctx, node, method, body); err != nil {
		return err
	}
	return json.Unmarshal(body, answer)
}

// Handler adapts a typed function to an RPC handler. An empty request decodes as the zero value.
func Handler[Request, Answer any](f func(context.Context, Request) (Answer, error)) func(context.Context, string, []byte) ([]byte, error) {
	return func(ctx context.Context, _ string, body []byte) ([]byte, error) {
		var request Request
		if len(body) > 0 {
			if err := json.Unmarshal(body, &request); err != nil {
				return nil, fmt.Errorf("bad request: %w", err)
			}
		}
		answer, err := f(ctx, request)
		if err != nil {
			return nil, err
		}
		return json.Marshal(answer)
	}
}
