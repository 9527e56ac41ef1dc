package node

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"slices"
	"sync"
	"syscall"
	"time"

	"go.opentelemetry.io/otel/metric"

	"quorumta/admin"
	"quorumta/admin/audit"
	"quorumta/config"
	"quorumta/config/schema"
	"quorumta/config/strict"
	"quorumta/delivery/retry"
	"quorumta/delivery/site"
	"quorumta/internal/textfile"
	"quorumta/node/compile"
	"quorumta/node/reload"
	"quorumta/node/rollout"
	"quorumta/queue/event"
)

// pushState holds the node's state for cluster-wide configuration pushes.
type pushState struct {
	*rollout.Manager
	// reloadRequests asks the main goroutine to reload.
	reloadRequests chan reloadRequest
	// previewMu is held during an operator's impact preview.
	previewMu sync.Mutex
	// summaryMu is held during the brief preview of an apply.
	summaryMu sync.Mutex
	joins     joinPreparation
	// validator validates every change. selection is its choice at the start, or nil if the node was given a loaded file.
	validator *reload.Validator
	selection *reload.Selection
}

// wirePushes sets up sending and receiving configuration pushes.
func (n *node) wirePushes() (err error) {
	n.pushes.reloadRequests = make(chan reloadRequest)
	n.pushes.joins = joinPreparation{requests: make(chan struct{}), results: make(chan error)}
	if err := n.wireValidator(); err != nil {
		return err
	}
	n.pushes.Manager, err = rollout.Open(rollout.Options{
		Node: n.cluster, File: n.startConfig.Path(), DataDir: n.startConfig.DataDir, Hazards: n.pushes.validator.Hazards, Validator: rolloutValidator{n.pushes.validator, n}, Log: n.log,
		Memo:   &n.memo,
		Check:  n.checkPushedFile,
		Reload: func(ctx context.Context) error { return n.reloadNow(ctx, reload.TriggerPush, nil) },
		Now:    n.queue.Now, Preview: n.previewBeforePush, Attribute: n.newAttribution, OnRollback: n.auditRollback, IsReloadable: isReloadable,
		CountBlocked: n.countBlocked, CountUnreachable: n.countUnreachable, Inventory: n.listPushedFiles, Witness: n.startConfig.Cluster.Witness,
		Loaded: func() *config.File { return cmp.Or(n.runningConfig.Load(), n.startConfig) }, AcceptedCopy: n.pushes.validator.AcceptedCopy, Admit: n.pushes.validator.Admit,
		Mode: func() rollout.Mode { return rollout.Mode(n.runningConfig.Load().Cluster.ManagedBy) },
	}, n.startConfig.Digest())
	if err != nil {
		return err
	}
	n.admin.SetLocalNode(admin.LocalNode{Reload: n.reloadAndReport, SyncMap: n.pushes.SyncMap, NewClientExaminer: n.newClientExaminer})
	n.admin.SetConfigurations(admin.Configurations{
		Outdated: n.pushes.IsOutdated, Push: n.pushes.Push, Show: n.pushes.Show, Diff: n.pushes.Diff, List: n.pushes.List, Preview: n.previewImpact, Confirm: n.pushes.Confirm, Unconfirmed: n.pushes.Unconfirmed,
		Stage: n.pushes.Stage, Upload: n.pushes.Upload, Complete: n.pushes.CompleteCheckout, Impact: n.summarizeImpact,
	})
	n.backups.Attachment = n.pushes.BackUpFiles
	_, err = n.telemetry.Meter("config").Int64ObservableGauge("quorumta_config_differs",
		metric.WithDescription("1 if the node's configuration or files differ from the cluster's latest configuration, unless that is outdated or the node is managed by its files"),
		metric.WithInt64Callback(func(_ context.Context, o metric.Int64Observer) error {
			differs := int64(0)
			if n.pushes.DiffersFromLatest() || n.pushes.FilesDiffer() {
				differs = 1
			}
			o.Observe(differs)
			return nil
		}))
	return err
}

// countBlocked implements rollout.Options.CountBlocked.
func (n *node) countBlocked(hosts []string, since time.Time) int {
	return n.countWaiting(hosts, since, rejectsSession)
}

// countUnreachable implements rollout.Options.CountUnreachable.
func (n *node) countUnreachable(hosts []string, since time.Time) int {
	return n.countWaiting(hosts, since, func(failure site.Failure) bool {
		return !rejectsSession(failure) && retry.ClassOf(failure.Kind) == retry.Host
	})
}

// rejectsSession reports whether a failure is one of authentication or TLS, or a permanent error in the greeting.
func rejectsSession(failure site.Failure) bool {
	kind := failure.Kind
	return kind == event.ErrorAuth || kind == event.ErrorTLS || kind == event.ErrorTLSRequired || (kind == event.ErrorGreeting && failure.Reply.Permanent())
}

// countWaiting returns how many deliveries wait for destinations that began to fail after the given time, at one
// of the hosts and for a matching reason.
func (n *node) countWaiting(hosts []string, since time.Time, matches func(site.Failure) bool) (count int) {
	all, waiting, _ := n.delivery.Sites()
	for _, destination := range all {
		if s := destination.Status(); matches(s.Failure) && !s.Since.Before(since) && slices.Contains(hosts, s.Failure.Host) {
			count += waiting[s.Key]
		}
	}
	return count
}

// auditRollback records an automatic configuration rollback in the audit log.
func (n *node) auditRollback(ctx context.Context, number uint64, failure string) {
	n.admin.Audit(ctx, audit.Record{By: audit.SystemActor, Action: "cluster config back", Reason: failure, Affected: []string{fmt.Sprint("configuration ", number)}, Count: 1})
}

// explainUnreadableFiles writes a line for each file of the configuration at path that this process may not read. It keeps the
// groups with which it has started, so its user may already have the permission.
func explainUnreadableFiles(w io.Writer, path string) {
	text, _ := textfile.Read(path) // the check has reported any error
	f, _ := config.DecodeLeniently(text, path, "")
	if f == nil {
		return
	}
	for _, need := range f.FileRefs() {
		if need.Kind != schema.File && need.Kind != schema.Directory {
			continue
		}
		file, err := os.OpenFile(need.Path, os.O_RDONLY|syscall.O_NONBLOCK, 0)
		if err == nil {
			_ = file.Close()
		} else if errors.Is(err, fs.ErrPermission) {
			fmt.Fprintf(w, "the running node has no permission to read %s; if you have added its user to a group, restart it first\n", need.Path)
		}
	}
}

// checkPushedFile validates a file as the check command does, but tolerates the errors that the node already has. It
// also reports whether the file would stop all mail.
func (n *node) checkPushedFile(ctx context.Context, q rollout.Candidate) rollout.Findings {
	path := q.Path
	var out bytes.Buffer
	var defects rollout.Defects
	var next *config.File
	judge := func(f *config.File, found []strict.Finding) []strict.Finding {
		next = f
		return n.versionDefectSelector(q, &defects)(f, found)
	}
	_, err := checkFile(ctx, CheckOptions{Path: path, Node: n.startConfig.Node, Force: true, memo: &n.memo}, &out, n.pushes.validator.LoadRunning, judge)
	if err == nil {
		err = n.checkHost(next)
	}
	if err != nil && !errors.Is(err, ErrPrinted) {
		fmt.Fprintln(&out, err)
	}
	if err != nil {
		explainUnreadableFiles(&out, path)
	} else if !q.Stored { // a rollback is never blocked
		defects.Added = append(n.brokenExamples(ctx, next, &out), defects.Added...)
	}
	found := rollout.Findings{Output: out.String(), Invalid: err != nil, Defects: defects}
	if err == nil && compile.NoMailReason(n.runningConfig.Load()) == "" { // the file may already have the change
		found.NoMailReason = compile.NoMailReason(next)
	}
	return found
}

// reloadRequest asks for a reload. text, if not nil, replaces the file, and done receives the result.
type reloadRequest struct {
	trigger reload.Trigger
	text    []byte
	done    chan error
}

// reloadNow has the main goroutine reload the configuration, and returns the result.
func (n *node) reloadNow(ctx context.Context, trigger reload.Trigger, text []byte) error {
	done := make(chan error, 1)
	select {
	case n.pushes.reloadRequests <- reloadRequest{trigger, text, done}:
		return <-done
	case <-ctx.Done():
		return ctx.Err()
	}
}
