package node

import (
	"bytes"
	"context"
	"encoding/pem"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"sync/atomic"
	"time"

	"quorumta/admin/audit"
	"quorumta/cluster"
	"quorumta/config"
	"quorumta/internal/textfile"
	"quorumta/node/pki"
	"quorumta/node/rollout"
	"quorumta/node/setup"
	"quorumta/queue"
)

// preparedTTL is how long the result of a preparation waits for the joining node's next request.
const preparedTTL = 5 * time.Second

// joinService admits new nodes, and gives them their configuration and files.
type joinService struct {
	cluster       *cluster.Node
	queue         *queue.Queue
	pushes        *rollout.Manager
	caRotator     *pki.Rotator
	audit         *audit.Trail
	startConfig   *config.File
	runningConfig *atomic.Pointer[config.File]
	log           *slog.Logger
	// server handles the join requests.
	server *setup.JoinServer
	// requests and results connect join requests to runJoinPreparation. Storing large tables outlasts one request.
	requests chan struct{}
	results  chan error
}

// wireJoins creates the joinService.
func (n *node) wireJoins() {
	n.joins = &joinService{
		cluster: n.cluster, queue: n.queue, pushes: n.pushes.Manager, caRotator: n.caRotator, audit: n.records.Audit,
		startConfig: n.startConfig, runningConfig: &n.runningConfig, log: n.log, requests: make(chan struct{}), results: make(chan error),
	}
	n.joins.server = n.joins.newRegistrar(n.credentials, n.floatingRouterIDs)
}

// prepareJoin implements setup.JoinServer.Prepare. It has runJoinPreparation store this node's configuration and files
// for a joining node, and waits for the result. If ctx ends first, the work continues, and a later call can collect its
// result.
func (n *joinService) prepareJoin(ctx context.Context) error {
	for {
		// Both channels are unbuffered. The send succeeds only while runJoinPreparation is idle, and starts it; the
		// next iteration then waits for the result.
		select {
		case n.requests <- struct{}{}:
		case err := <-n.results:
			return err
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// runJoinPreparation serves prepareJoin until ctx ends.
func (n *joinService) runJoinPreparation(ctx context.Context) error {
	for {
		select {
		case <-n.requests:
		case <-ctx.Done():
			return nil
		}
		err := n.storeForJoin(ctx)
		select {
		case n.results <- err:
		case <-time.After(preparedTTL):
		case <-ctx.Done():
		}
	}
}

// storeForJoin stores a standalone node's files. If it has no stored files yet, a failure is harmless: the new node gets
// the running settings, and the join names the files that it lacks.
func (n *joinService) storeForJoin(ctx context.Context) error {
	err := n.pushes.StoreForJoin(ctx)
	if err == nil {
		return nil
	}
	if n.runningConfig.Load().PushedFiles != "" {
		return fmt.Errorf("%s cannot pass on its configuration: %w; run quorumta apply there", n.startConfig.Node, err)
	}
	n.log.Warn("cannot store this node's files for a joining node", "error", err)
	return nil
}

// tlsForJoin returns the keys of the section tls of f that a joining node copies.
func tlsForJoin(f *config.File) setup.TLSTemplate {
	section := setup.TLSTemplate{Clients: f.TLS.Clients, AllowServerAuth: f.TLS.AllowServerAuth, ACME: f.TLS.ACME}
	dir, _ := filepath.Abs(filepath.Dir(f.Path())) // the loader has done the same
	if name, err := filepath.Rel(dir, f.TLS.Clients); err == nil && filepath.IsLocal(name) {
		section.Clients = name
	}
	return section
}

// clientCAsForJoin implements setup.JoinServer.ClientCAs. It returns nil if there is no usable file.
func (n *joinService) clientCAsForJoin() []byte {
	path := n.runningConfig.Load().TLS.Clients
	if path == "" {
		return nil
	}
	content, err := os.ReadFile(path)
	if err == nil {
		_, err = textfile.LoadRoots(path)
	}
	if err != nil {
		n.log.Warn("cannot pass tls.clients on to a joining node", "error", err)
		return nil
	}
	return withoutPrivateKeys(content)
}

// withoutPrivateKeys returns only the certificates of a PEM file that also has a private key, and any other file
// unchanged.
func withoutPrivateKeys(content []byte) (public []byte) {
	text := textfile.DecodePEM(content)
	if !bytes.Contains(text, []byte("PRIVATE KEY")) {
		return content
	}
	for block, rest := pem.Decode(text); block != nil; block, rest = pem.Decode(rest) {
		if block.Type == "CERTIFICATE" {
			public = append(public, pem.EncodeToMemory(block)...)
		}
	}
	return public
}
