// Package jsoncall adds JSON encoding to RPCs between nodes.
package jsoncall

import (
	"context"
	"encoding/json"
	"fmt"
)

// Call runs an RPC method on any node, including this one.
type Call func(ctx context.Context, node, method string, request []byte) ([]byte, error)

// Do calls a method with a JSON request, and decodes the response into resp.
func (c Call) Do(ctx context.Context, node, method string, request, resp any) error {
	body, err := json.Marshal(request)
	if err != nil {
		return fmt.Errorf("internal error: cannot encode the %q request to another node: %w", method, err)
	}
	if body, err = c(ctx, node, method, body); err != nil {
		return err
	}
	if body, err = decompress(body); err == nil {
		err = json.Unmarshal(body, resp)
	}
	if err != nil {
		return fmt.Errorf("cannot decode the response of node %s to the %q request: %w", node, method, err)
	}
	return nil
}

// Handler adapts a typed function to an RPC handler. An empty request decodes as the zero value, and a very
// large response is compressed.
func Handler[Request, Response any](f func(context.Context, Request) (Response, error)) func(context.Context, string, []byte) ([]byte, error) {
	return func(ctx context.Context, from string, body []byte) ([]byte, error) {
		var request Request
		if len(body) > 0 {
			if err := json.Unmarshal(body, &request); err != nil {
				return nil, fmt.Errorf("cannot decode the request from node %s: %w", from, err)
			}
		}
		resp, err := f(ctx, request)
		if err != nil {
			return nil, err
		}
		if body, err = json.Marshal(resp); err != nil || len(body) <= maxUncompressed {
			return body, err
		}
		return compress(body)
	}
}
