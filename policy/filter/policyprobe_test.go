package filter

import (
	"context"
	"io"
	"net"
	"strings"
	"syscall"
	"testing"

	"quorumta/internal/errutil"
)

func TestBlamedServiceCanBeProbed(t *testing.T) {
	c := NewPolicyClient()
	defer c.Close()
	c.dial = func(context.Context, string, string) (net.Conn, error) { return nil, syscall.ECONNREFUSED }
	_, err := c.Query(t.Context(), "/a /b", nil)
	id, _ := errutil.FailedDependency(err)
	if id.Kind != errutil.DependencyPolicyService || c.Probe(t.Context(), id.Name) == nil {
		t.Fatalf("%v is blamed on %v, want a policy service that fails its probe", err, id)
	}
	c.dial = func(context.Context, string, string) (net.Conn, error) {
		client, server := net.Pipe()
		go func() {
			defer server.Close()
			request := make([]byte, 1024)
			if n, _ := server.Read(request); strings.Contains(string(request[:n]), "protocol_state=CONNECT\n") {
				_, _ = io.WriteString(server, "action=REJECT\n\n")
			}
		}()
		return client, nil
	}
	if err := c.Probe(t.Context(), id.Name); err != nil {
		t.Errorf("Probe() = %v, want any verdict to count as success", err)
	}
}
