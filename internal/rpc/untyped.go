package rpc

import (
	"context"
	"encoding/json"
	"fmt"
)

// UntypedTransport is a transport that does its own JSON encoding. Only released options have this type, such as
// controller.BalancerOptions.Call; new code takes a Transport.
type UntypedTransport = func(ctx context.Context, node, method string, request, response any) error

// Untyped returns send as an UntypedTransport.
func Untyped(send Transport) UntypedTransport {
	return func(ctx context.Context, node, method string, request, response any) error {
		body, err := Method[any, json.RawMessage](method).Call(ctx, send, node, request)
		if err != nil {
			return err
		}
		if err := json.Unmarshal(body, response); err != nil {
			return fmt.Errorf("cannot decode the response of node %s to the %q request: %w", node, method, err)
		}
		return nil
	}
}

// CallUntyped is Call over an UntypedTransport.
func (m Method[Request, Response]) CallUntyped(ctx context.Context, send UntypedTransport, node string, request Request) (Response, error) {
	var response Response
	err := send(ctx, node, string(m), request, &response)
	return response, err
}
