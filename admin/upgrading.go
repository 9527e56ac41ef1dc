package admin

import (
	"context"
	"errors"
	"log/slog"
	"net"
	"net/http"
	"strings"
	"time"

	"connectrpc.com/connect/v2"
	"connectrpc.com/connect/v2/connecthttp"

	"quorumta/admin/api"
	"quorumta/admin/audit"
	"quorumta/cluster"
)

// proceedTimeout limits how long "cluster upgrade finish --without" waits for the new format version.
const proceedTimeout = 20 * time.Second

// UpgradeOptions configures ServeUpgrade.
type UpgradeOptions struct {
	Upgrade *cluster.Upgrade
	Socket  string
	// Node is the node's name, and AuditFile its file of waiting audit records, which it reads once ServeUpgrade has returned.
	Node, AuditFile string
	Log             *slog.Logger
}

// ServeUpgrade serves the admin socket until ctx is done, in place of a Server, while the node raises an old format version.
// Every procedure except those of the upgrade fails with the reason for the wait.
func ServeUpgrade(ctx context.Context, o UpgradeOptions, listening func()) error {
	if o.Socket == "" {
		return nil
	}
	l, err := listenSocket(o.Socket)
	if err != nil {
		return err
	}
	h := &http.Server{
		Handler: api.LimitBody(upgradeHandler(o)), ReadHeaderTimeout: 10 * time.Second, ErrorLog: slog.NewLogLogger(o.Log.Handler(), slog.LevelDebug),
		ConnContext: withPeer,
		BaseContext: func(net.Listener) context.Context { return context.WithoutCancel(ctx) },
	}
	served := make(chan error, 1)
	go func() { served <- h.Serve(l) }()
	listening()
	<-ctx.Done()
	shutdownCtx, cancel := context.WithTimeout(context.WithoutCancel(ctx), 2*time.Second)
	defer cancel()
	if h.Shutdown(shutdownCtx) != nil { // lets the command that has ended the wait receive its response
		_ = h.Close()
	}
	if err := <-served; !errors.Is(err, http.ErrServerClosed) {
		return err
	}
	return nil
}

// upgradeHandler returns the handler of ServeUpgrade.
func upgradeHandler(o UpgradeOptions) http.Handler {
	u := o.Upgrade
	status := func(context.Context, *struct{}) (*api.Upgrade, error) {
		s := u.Status()
		out := describeUpgrade(s.Map)
		out.Waiting = s.Obstacle.Error()
		out.Missing = s.Missing
		return out, nil
	}
	finish := func(ctx context.Context, q *api.FinishUpgradeRequest) (*api.FinishUpgradeResponse, error) {
		ctx, cancel := context.WithTimeout(ctx, proceedTimeout)
		defer cancel()
		err := u.ProceedWithout(ctx, q.Without)
		if err == nil || ctx.Err() != nil { // a refusal must leave the disk unchanged
			o.recordFinish(ctx, q, err)
		}
		switch {
		case err == nil:
			return &api.FinishUpgradeResponse{Upgrade: *describeUpgrade(u.Status().Map), Changed: 1}, nil
		case ctx.Err() != nil:
			return nil, api.NewError(connect.CodeUnavailable, err)
		}
		return nil, api.NewError(connect.CodeFailedPrecondition, err)
	}
	mux := http.NewServeMux()
	statusPath := procedureAt(string(api.ProcClusterUpgradeStatus)).path()
	finishPath := procedureAt(string(api.ProcClusterUpgradeFinish)).path()
	mux.Handle(statusPath, api.UnaryHandler(statusPath, api.MaxRequestBytes, status))
	mux.Handle(finishPath, api.UnaryHandler(finishPath, api.MaxRequestBytes, finish))
	mux.HandleFunc("/", func(w http.ResponseWriter, r *http.Request) {
		s := u.Status()
		code := connect.CodeUnavailable
		if errors.Is(s.Obstacle, cluster.ErrOldFormat) { // waiting does not help
			code = connect.CodeFailedPrecondition
		}
		_ = connecthttp.NewErrorWriter().Write(w, r, api.NewError(code, s.Obstacle)) // the client may be gone
	})
	return mux
}

// recordFinish saves the audit record of a request to proceed. failure is set if its outcome is unknown.
func (o UpgradeOptions) recordFinish(ctx context.Context, q *api.FinishUpgradeRequest, failure error) {
	by, _ := ctx.Value(peerKey{}).(string)
	r := audit.Record{By: by, Action: "cluster upgrade finish", Arguments: "without " + strings.Join(q.Without, ", ")}
	if failure != nil {
		r.Error = failure.Error()
	}
	if err := audit.WritePending(o.AuditFile, o.AuditFile, o.Node, r); err != nil {
		o.Log.Error("cannot record the upgrade in the audit log", "error", err)
	}
}
