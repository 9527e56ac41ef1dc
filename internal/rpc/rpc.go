// Package rpc declares typed calls between the nodes of a cluster. A method is declared once, as a constant, so
// the compiler checks that its callers and its handler agree:
//
//	const methodClock rpc.Method[struct{}, clockReading] = "queue.clock"
//
// Nodes of different versions call each other during a rolling upgrade. A released method therefore keeps its name
// and encoding, and the caller of a new method must expect ErrNoMethod.
package rpc

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"
)

// ErrNoMethod means that the called node lacks the method.
var ErrNoMethod = errors.New("the node does not support this RPC; it may be running an older version")

// Transport sends an encoded request to a node and returns the encoded response, as cluster.Node.Call does.
type Transport = func(ctx context.Context, node, method string, request []byte) ([]byte, error)

// Method is the wire name of an RPC. Its request and response are encoded as JSON, unless their type is Raw.
type Method[Request, Response any] string

// Call runs the method on a node. After an error other than ErrNoMethod, the handler may still have run.
func (m Method[Request, Response]) Call(ctx context.Context, send Transport, node string, request Request) (Response, error) {
	var response, zero Response
	body, err := encodeRequest(request)
	if err != nil {
		return zero, fmt.Errorf("internal error: cannot encode the %q request to another node: %w", m, err)
	}
	body, err = send(ctx, node, string(m), body)
	if err != nil {
		return zero, err
	}
	if err := decodeResponse(body, &response); err != nil {
		return zero, fmt.Errorf("cannot decode the response of node %s to the %q request: %w", node, m, err)
	}
	return response, nil
}

// Result is one node's response to CallAll, or the error that the call returned.
type Result[Response any] struct {
	Node     string
	Response Response
	Err      error
}

// CallAll runs the method on all the nodes concurrently, and waits for at most timeout. It returns one result for
// each node, in the same order.
func (m Method[Request, Response]) CallAll(ctx context.Context, send Transport, nodes []string, timeout time.Duration, request Request) []Result[Response] {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	results := make([]Result[Response], len(nodes))
	var calls sync.WaitGroup
	for i, node := range nodes {
		calls.Go(func() {
			response, err := m.Call(ctx, send, node, request)
			results[i] = Result[Response]{Node: node, Response: response, Err: err}
		})
	}
	calls.Wait()
	return results
}

// Responses returns the responses of the successful calls, by node.
func Responses[Response any](results []Result[Response]) map[string]Response {
	responses := make(map[string]Response, len(results))
	for _, r := range results {
		if r.Err == nil {
			responses[r.Node] = r.Response
		}
	}
	return responses
}
