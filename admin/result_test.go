package admin

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"testing"

	"quorumta/admin/api"
	"quorumta/cluster/group"
	"quorumta/cluster/wire"
	"quorumta/queue/intake"
	"quorumta/queue/kv"
)

func TestUnknownOutcomeReachesClientAndLog(t *testing.T) {
	h := open(t)
	for cause, unknown := range map[error]bool{
		group.ErrUnknownOutcome: true, wire.ErrUnreachable: true, context.DeadlineExceeded: true, kv.ErrLocalOnly: true,
		asPreconditionError(context.Canceled): true, group.ErrNotLeader: false, intake.ErrUnavailable: false,
	} {
		var log strings.Builder
		s, mux := h.loggingTo(&log), http.NewServeMux()
		failure := fmt.Errorf("cannot do it: %w", cause)
		serveWith(s, mux, api.ProcClusterRemove, func(*Server, context.Context, *api.RemoveRequest) (*api.Result, error) { return nil, failure })
		serveWith(s, mux, api.ProcQueueAction, func(*Server, context.Context, *api.ActionRequest) (*api.Result, error) {
			return partialResult(api.ChangedResult(1), failure)
		})
		serveWith(s, mux, api.ProcClusterStatus, func(*Server, context.Context, *struct{}) (*api.Status, error) { return nil, failure })
		client := api.NewInProcessClient(mux)

		_, err := client.Change(t.Context(), api.ProcClusterRemove, api.RemoveRequest{Node: "n1"})
		if errors.Is(err, api.ErrOutcomeUnknown) != unknown || !errors.Is(err, api.ErrNoQuorum) ||
			strings.Contains(log.String(), "outcome=unknown") != unknown {
			t.Errorf("%v: Remove() = %v, logged %s; want unknown = %v", cause, err, log.String(), unknown)
		}
		if n, err := client.Change(t.Context(), api.ProcQueueAction, api.ActionRequest{}); n.Changed != 1 || errors.Is(err, api.ErrOutcomeUnknown) != unknown {
			t.Errorf("%v: ApplyAction() = %+v, %v; want 1 and unknown = %v", cause, n, err, unknown)
		}
		if _, err := client.Call(t.Context(), api.ProcClusterStatus, struct{}{}); errors.Is(err, api.ErrOutcomeUnknown) {
			t.Errorf("%v: Status() = %v, although it changes nothing", cause, err)
		}
	}
}
