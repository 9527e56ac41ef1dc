package admin

import (
	"errors"
	"fmt"
	"testing"

	"connectrpc.com/connect/v2"

	"quorumta/cluster/wire"
	"quorumta/queue/query"
)

// An error that a retry may cure reaches the client whole, with the code that leads to exit status 75.
func TestTemporaryErrorsAreUnavailable(t *testing.T) {
	rpc := connect.NewError(connect.CodeDeadlineExceeded, "the TLS handshake failed")
	for _, err := range []error{
		fmt.Errorf("cannot read shard 1: %w: %w", wire.ErrUnreachable, rpc),
		fmt.Errorf("history of shard 1: %w", query.ErrIncomplete),
	} {
		got, _ := errors.AsType[*connect.Error](withConnectCode(err))
		if got.Code() != connect.CodeUnavailable || got.Message() != err.Error() {
			t.Errorf("withCode(%v) = %v, want the same text with the code unavailable", err, got)
		}
	}
}
