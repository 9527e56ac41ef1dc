package admin

import (
	"context"
	"errors"
	"net"
	"net/http"
	"path/filepath"
	"strings"
	"testing"

	"quorumta/admin/api"
	"quorumta/queue/intake"
)

// A bulk action reports how many messages it affected, even if a shard fails before it has finished.
func TestPartialBulkActionReportsItsCount(t *testing.T) {
	for _, n := range []int{0, 7} {
		socket := filepath.Join(t.TempDir(), "admin.sock")
		l, err := net.Listen("unix", socket)
		if err != nil {
			t.Fatal(err)
		}
		mux := http.NewServeMux()
		mux.Handle("/v1/QueueAct", api.UnaryHandler("/v1/QueueAct", api.MaxRequestBytes, func(context.Context, *api.ActionRequest) (*api.Result, error) {
			done, err := partialResult(api.ChangedResult(n), intake.ErrUnavailable)
			if err != nil {
				return nil, withConnectCode(err)
			}
			return done, nil
		}))
		s := &http.Server{Handler: mux}
		go func() { _ = s.Serve(l) }()
		client := api.DialSocket(socket)
		got, err := client.Change(t.Context(), api.ProcQueueAction, api.ActionRequest{Action: "remove", All: true})
		if got.Changed != n || !errors.Is(err, api.ErrNoQuorum) || !strings.Contains(err.Error(), intake.ErrUnavailable.Error()) {
			t.Errorf("ApplyAction() = %+v, %v, want %d and ErrNoMajority with the cause", got, err, n)
		}
		client.Close()
		_ = s.Close()
	}
}
