package node

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/metric"

	"quorumta/admin/api"
	"quorumta/cluster"
	"quorumta/config"
	"quorumta/node/rollout"
)

// editReporter reports the edits of a node's files that have not taken effect.
type editReporter struct {
	pushes        *pushState
	cluster       *cluster.Node
	runningConfig *atomic.Pointer[config.File]
}

// ignoresEdits reports whether the node is managed by pushes.
func (r editReporter) ignoresEdits() bool {
	return rollout.Mode(r.runningConfig.Load().Cluster.ManagedBy) == rollout.ModePush
}

// checkManualReload returns an error if the node is managed by pushes, and would ignore an edit in f or its files.
func (n *node) checkManualReload(f *config.File) error {
	mode := rollout.Mode(f.Cluster.ManagedBy)
	if err := n.pushes.CheckReload(mode, f.Digest()); err != nil || mode != rollout.ModePush || f.PushedFiles == "" {
		return err
	}
	if rollout.Mode(n.loadedConfig.Cluster.ManagedBy) == rollout.ModeFiles { // in that mode, it could neither apply nor discard the edits
		return nil
	}
	if edited := n.pushes.Edits().Edited; len(edited) > 0 {
		return fmt.Errorf("this node is managed by pushes (cluster.managed_by: push), so it ignores the edits of %s; run quorumta apply or quorumta apply --discard. %s",
			strings.Join(edited, ", "), api.RepairAdvice)
	}
	return nil
}

// withWaitingEdits returns names, the files that differ from the node's version, and those that wait for an apply although
// no version contains them.
func (r editReporter) withWaitingEdits(names []string) []string {
	g := r.pushes.validator
	waiting := slices.Clone(names)
	if r.ignoresEdits() && rollout.LacksVersion(r.cluster.Map()) && r.pushes.LocalStatus().ReloadPending {
		waiting = append(waiting, filepath.Base(g.Path()))
	}
	for _, x := range g.Status().Rejected {
		if x.AwaitsApply {
			waiting = append(waiting, g.RelativeName(x.Path))
		}
	}
	slices.Sort(waiting)
	return api.NewEdits(slices.Compact(waiting), nil, nil).Unapplied
}

// registerMetrics registers the metrics that compare the node's directory with its version.
func (r editReporter) registerMetrics(meter metric.Meter) error {
	differs, err := meter.Int64ObservableGauge("quorumta_config_differs",
		metric.WithDescription("1 if the node's configuration or files differ from the cluster's latest configuration, unless that is outdated or the node is managed by its files"))
	unapplied, secondErr := meter.Int64ObservableGauge("quorumta_config_unapplied",
		metric.WithDescription("1 while a file has an edit that takes effect only through quorumta apply; by file"))
	if err := errors.Join(err, secondErr); err != nil {
		return err
	}
	_, err = meter.RegisterCallback(func(_ context.Context, o metric.Observer) error {
		edits := r.pushes.Edits()
		value := int64(0)
		if r.pushes.DiffersFromLatest() || r.pushes.FilesDiffer(edits) {
			value = 1
		}
		o.ObserveInt64(differs, value)
		var ignored []string
		if r.ignoresEdits() {
			ignored = edits.EditedNames()
		}
		for _, name := range r.withWaitingEdits(ignored) {
			o.ObserveInt64(unapplied, 1, metric.WithAttributes(attribute.String("file", name)))
		}
		return nil
	}, differs, unapplied)
	return err
}
