package node

import (
	"context"
	"crypto/sha256"
	"crypto/tls"
	"fmt"
	"log/slog"
	"path/filepath"

	"quorumta/admin"
	"quorumta/admin/audit"
	"quorumta/cluster"
	"quorumta/cluster/store"
	"quorumta/config"
	"quorumta/internal/formatversion"
	"quorumta/node/certs"
	"quorumta/node/pki"
	"quorumta/node/recovery"
	"quorumta/node/setup"
)

// raiseFormat runs the one-way upgrade if the data directory needs it, and reports whether the node may start. No
// component above the cluster exists yet, so none ever sees an old format version (PROTOCOL 78).
func raiseFormat(ctx context.Context, n *node) (mayStart bool, err error) {
	f := n.startConfig
	if err := recovery.CheckInterrupted(f.DataDir); err != nil {
		return false, err
	}
	first, err := setup.LoadFirstStart(f, setup.FirstStartDir(f))
	if err != nil {
		return false, err
	}
	o := n.clusterOptions(first)
	if !cluster.NeedsUpgrade(o) {
		return true, nil
	}
	n.wireKeySource() // a node that lacks the keys avoids leadership
	o.Keys = n.keySource
	o.TLS, err = loadClusterTLS(f, n.log)
	if err != nil {
		return false, err
	}
	upgrade, err := cluster.NewUpgrade(o)
	if err != nil {
		return false, err
	}
	err = runUpgrade(ctx, n, upgrade)
	if ctx.Err() != nil {
		n.log.Info("node stopped")
		return false, nil
	}
	return err == nil, err
}

// runUpgrade runs the upgrade, and meanwhile reports its status on the admin socket and in the health checks.
func runUpgrade(ctx context.Context, n *node, upgrade *cluster.Upgrade) error {
	metrics, err := n.listenMetrics()
	if err != nil {
		return err
	}
	obstacle := func() error { return upgrade.Status().Obstacle }
	serveAdmin := func(ctx context.Context, listening func()) error {
		f := n.startConfig
		o := admin.UpgradeOptions{
			Upgrade: upgrade, Socket: f.Admin.Socket, Node: f.Node, AuditFile: filepath.Join(f.DataDir, audit.PendingFileName), Log: n.log,
		}
		return admin.ServeUpgrade(ctx, o, listening)
	}
	specs := []componentSpec{
		{name: "admin", serve: serveAdmin},
		{name: "watchdog", run: func(ctx context.Context) error { return n.feedWatchdog(ctx, func() { upgrade.Status() }) }},
	}
	if metrics != nil {
		n.telemetry.SetCaughtUp(obstacle)
		specs = append(specs, componentSpec{name: "metrics", run: func(ctx context.Context) error { return n.telemetry.Serve(ctx, metrics, obstacle) }})
	}
	failures := make(chan error, 1)
	running := startComponents(ctx, failures, specs)
	defer running.stopAll(func() {})
	if len(failures) > 0 {
		return <-failures
	}
	n.notifySystemd("READY=1") // the other nodes may be started only after this command has returned
	return upgrade.Run(ctx)
}

// loadClusterTLS returns the TLS configuration of the cluster port.
func loadClusterTLS(f *config.File, log *slog.Logger) (*tls.Config, error) {
	cert, _, err := certs.LoadCluster(f, log)
	if err != nil {
		return nil, err
	}
	ca, err := pki.ReadCertificate(f.Cluster.TLS.CA)
	if err != nil {
		return nil, err
	}
	if err := setup.CheckDataCA(f.DataDir, sha256.Sum256(ca)); err != nil {
		return nil, err
	}
	return cert.MutualTLSConfig(f.Cluster.TLS.CA)
}

// CheckFormatVersion returns an error if the cluster of the node configured at path is running at a format version that this
// binary cannot run. If that cluster is stopped, it returns a note instead.
func CheckFormatVersion(ctx context.Context, path, name string) (note string, err error) {
	f, err := config.Load(path, name)
	if err != nil {
		return "", nil // Check reports that
	}
	n := &node{startConfig: f, log: slog.New(slog.DiscardHandler)}
	o := n.clusterOptions(setup.FirstStart{})
	if !cluster.NeedsUpgrade(o) {
		return "", nil
	}
	isRunning := store.IsInUse(f.DataDir)
	o.TLS, err = loadClusterTLS(f, n.log)
	if err != nil && !isRunning {
		return "", fmt.Errorf("the data has an old format version, and the other nodes cannot be asked whether they are stopped: %w", err)
	}
	upgrade, err := cluster.NewUpgrade(o)
	if err != nil {
		return "", err
	}
	isOutdated, err := upgrade.CheckStopped(ctx, isRunning)
	if err != nil || !isOutdated {
		return "", err
	}
	return fmt.Sprintf("note: once all nodes have started with this version, they raise the format version from %d to %d; only a backup leads back",
		upgrade.Status().Map.FormatVersion, formatversion.Released), nil
}
