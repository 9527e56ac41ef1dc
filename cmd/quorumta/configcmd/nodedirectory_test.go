package configcmd

import (
	"encoding/json"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"sync/atomic"
	"testing"

	"quorumta/admin/api"
)

// After a restart, apply waits until the node sees a majority, but not for a node that is down.
func TestApplyWaitsForPeersAfterRestart(t *testing.T) {
	dir := t.TempDir()
	main := filepath.Join(dir, "quorumta.yaml")
	const text = `node: n1
hostname: mx1.test
postmaster: ops@corp.test
cluster: {members: {n1: "10.0.0.1:7900"}, tls: {ca: ca.pem, cert: n1.pem, key: n1.key}}
routers: [{name: all, hosts: [relay.test]}]
`
	if err := os.WriteFile(main, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	listener, err := net.Listen("unix", filepath.Join(dir, "admin"))
	if err != nil {
		t.Fatal(err)
	}
	var requests atomic.Int32
	server := &httptest.Server{Listener: listener, Config: &http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		var status api.Status
		status.Control.Leader = "n2"
		status.Starting = requests.Load() < 2
		status.Nodes = []api.Node{{Name: "n1", Alive: true}, {Name: "n2", Alive: requests.Add(1) == 2}, {Name: "n3"}}
		w.Header().Set("Content-Type", r.Header.Get("Content-Type"))
		_ = json.NewEncoder(w).Encode(status) // the client reports a failure
	})}}
	server.Start()
	defer server.Close()
	client := api.DialSocket(listener.Addr().String())
	defer client.Close()
	if _, err := AwaitApply(t.Context(), client, main); err != nil || requests.Load() != 2 {
		t.Errorf("AwaitApply() = %v after %d requests, want success after 2", err, requests.Load())
	}
	if _, err := AwaitApply(t.Context(), client, main); err != nil || requests.Load() != 3 {
		t.Errorf("long after the start, AwaitApply() = %v after %d requests in total, want success after 3", err, requests.Load())
	}
}
