package recovery

import (
	"context"
	"fmt"
	"log/slog"
	"time"

	"quorumta/admin/api"
	"quorumta/cluster"
	"quorumta/cluster/control"
	"quorumta/cluster/identity"
	"quorumta/config"
	"quorumta/internal/timeutil"
	"quorumta/node/certs"
)

const (
	// stepDownTimeout is how long a leader may take to notice that it has lost its quorum, for example because this
	// node has just been stopped.
	stepDownTimeout = 6 * time.Second
	// surveyInterval is the pause between two surveys during that time.
	surveyInterval = 250 * time.Millisecond
)

// requireLostCluster returns an error if the node's cluster answers with a quorum, or if another member has already
// been recovered from it.
func requireLostCluster(ctx context.Context, f *config.File, old *identity.Identity, m control.Map) error {
	if f.Cluster.Listen == "" {
		return nil // a standalone node has nobody to ask
	}
	o := cluster.SurveyOptions{Identity: old, Map: m, Configured: f.Cluster.Members}
	cert, _, err := certs.LoadCluster(f, slog.New(slog.DiscardHandler))
	if err == nil {
		o.TLS, err = cert.MutualTLSConfig(f.Cluster.TLS.CA)
	}
	if err != nil {
		return fmt.Errorf("nothing was changed: cannot ask the other nodes whether they have a quorum: %w", err)
	}
	deadline := time.Now().Add(stepDownTimeout)
	for {
		s, err := cluster.SurveyMembers(ctx, o)
		switch {
		case err != nil:
			return err
		case len(s.Recovered) > 0:
			return fmt.Errorf("nothing was changed: the cluster has already been recovered on %s. Run quorumta cluster rejoin here instead", api.JoinNames(s.Recovered))
		case len(s.Running) > len(m.Members)/2:
			return quorumError(s.Running)
		case len(s.Leaders) == 0:
			return nil
		case time.Now().After(deadline):
			return quorumError(s.Running)
		}
		timeutil.Sleep(ctx, surveyInterval)
	}
}

// quorumError explains why a cluster with these running members is not recovered.
func quorumError(running []string) error {
	return fmt.Errorf("nothing was changed: the cluster still answers with a quorum (running: %s), and a recovery would replace it. "+
		"Start this node, or run quorumta cluster rejoin if its data is damaged. If most nodes were rolled back, stop them all and try again. "+
		"For a drill, restore a backup with quorumta init --restore", api.JoinNames(running))
}
