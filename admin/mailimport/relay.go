package mailimport

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"path"
	"slices"
	"time"

	"quorumta/admin/api"
	"quorumta/internal/rpc"
)

// A node that rejoins imports its mail before it starts, so it has no admin socket, and the other members' admin ports
// may be closed. It sends the requests over the cluster port instead.

const (
	// methodRelay calls a procedure of the admin API with the caller's name.
	methodRelay rpc.Method[relayRequest, json.RawMessage] = "admin.import"
	// relayTimeout limits one relayed request.
	relayTimeout = time.Minute
)

// relayedProcedures lists the procedures that an import needs.
var relayedProcedures = []string{
	string(api.ProcQueueCount), string(api.ProcQueueList), string(api.ProcQueueImportCheck), string(api.ProcQueueImportPart),
	string(api.ProcQueueImport), string(api.ProcQueueImportOutcomesCheck), string(api.ProcQueueImportOutcomes),
}

// relayRequest is a request of the admin API.
type relayRequest struct {
	Procedure string          `json:"procedure"`
	Body      json.RawMessage `json:"body"`
}

// ServeRelay registers the handler for the requests of NewRelayClient. clientFor returns the local admin API for a member.
func ServeRelay(r rpc.Registry, clientFor func(member string) *api.Client) {
	methodRelay.Handle(r, func(ctx context.Context, q relayRequest) (json.RawMessage, error) {
		if !slices.Contains(relayedProcedures, q.Procedure) {
			return nil, fmt.Errorf("%q is not part of an import", q.Procedure)
		}
		return clientFor(rpc.Caller(ctx)).Forward(ctx, q.Procedure, q.Body)
	})
}

// NewRelayClient returns a client for Options.Cluster that reaches the named member over the cluster port.
func NewRelayClient(call rpc.Transport, member string) *api.Client {
	return api.NewInProcessClient(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		ctx, cancel := context.WithTimeout(r.Context(), relayTimeout)
		defer cancel()
		body, err := io.ReadAll(r.Body)
		if err == nil {
			body, err = methodRelay.Call(ctx, call, member, relayRequest{Procedure: path.Base(r.URL.Path), Body: body})
		}
		w.Header().Set("Content-Type", "application/json")
		if err != nil {
			w.WriteHeader(http.StatusInternalServerError)
			body, _ = json.Marshal(map[string]string{"code": "internal", "message": member + ": " + err.Error()}) // never fails
		}
		_, _ = w.Write(body) // writes to memory
	}))
}
