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
	// previewing is held during an operator's impact preview.
	previewing sync.Mutex
	// summarizing is held during the brief preview of an apply.
	summarizing sync.Mutex
	joins       joinPreparation
	// gate validates every change. selection is its choice at the start, or nil if the node was given a loaded file.
	gate      *reload.Validator
	selection *reload.Selection
}

// wirePushes sets up sending and receiving configuration pushes.
func (n *node) wirePushes() (err error) {
	n.pushes.reloadRequests = make(chan reloadRequest)
	n.pushes.joins = joinPreparation{requests: make(chan struct{}), results: make(chan error)}
	if err := n.wireGate(); err != nil {
		return err
	}
	n.pushes.Manager, err = rollout.Open(rollout.Options{
		Node: n.cluster, File: n.file.Path(), Data: n.file.Data, Hazards: n.pushes.gate.Hazards, Gate: rolloutValidator{n.pushes.gate, n}, Log: n.log,
		Memo:   &n.memo,
		Check:  n.checkPushedFile,
		Reload: func(ctx context.Context) error { return n.reloadNow(ctx, reload.TriggerPush, nil) },
		Now:    n.queue.Time, Preview: n.previewBeforePush, Attribute: n.newAttribution, RolledBack: n.auditRollback, Reloadable: isReloadable,
		Blocked: n.countBlocked, Unreachable: n.countUnreachable, Inventory: n.listPushedFiles, Witness: n.file.Cluster.Witness,
		Loaded: func() *config.File { return cmp.Or(n.running.Load(), n.file) }, AcceptedCopy: n.pushes.gate.AcceptedCopy,
		Mode: func() rollout.Mode { return rollout.Mode(n.running.Load().Cluster.ManagedBy) },
	}, n.file.Digest())
	if err != nil {
		return err
	}
	n.admin.SetLocalNode(admin.LocalNode{Reload: n.reloadAndReport, SyncMap: n.pushes.SyncMap})
	n.admin.SetConfigurations(admin.Configurations{
		Outdated: n.pushes.Outdated, Push: n.pushes.Push, Show: n.pushes.Show, Diff: n.pushes.Diff, List: n.pushes.List, Preview: n.previewImpact, Confirm: n.pushes.Confirm, Unconfirmed: n.pushes.Unconfirmed,
		Stage: n.pushes.Stage, Upload: n.pushes.Upload, Impact: n.summarizeImpact,
	})
	n.archive.Attachment = n.pushes.BackUpFiles
	_, err = n.telemetry.Meter("config").Int64ObservableGauge("quorumta_config_differs",
		metric.WithDescription("1 if the node's configuration or files differ from the cluster's latest configuration, unless that is outdated or the node is managed by its files"),
		metric.WithInt64Callback(func(_ context.Context, o metric.Int64Observer) error {
			differs := int64(0)
			if n.pushes.Differs() || n.pushes.FilesDiffer() {
				differs = 1
			}
			o.Observe(differs)
			return nil
		}))
	return err
}

// countBlocked implements rollout.Options.Blocked.
func (n *node) countBlocked(hosts []string, since time.Time) int {
	return n.countWaiting(hosts, since, rejectsSession)
}

// countUnreachable implements rollout.Options.Unreachable.
func (n *node) countUnreachable(hosts []string, since time.Time) int {
	return n.countWaiting(hosts, since, func(failure site.Failure) bool {
		return !rejectsSession(failure) && retry.ClassOf(failure.Kind) == retry.Host
	})
}

// rejectsSession reports whether a failure is one of authentication or TLS, or a permanent error in the greeting.
func rejectsSession(failure site.Failure) bool {
	kind := failure.Kind
	return kind == event.ErrorAuth || kind == event.ErrorTLS || kind == event.ErrorTLSRequired || kind == event.ErrorGreeting && failure.Reply.Permanent()
}

// countWaiting returns how many deliveries wait for destinations that began to fail after the given time, at one
// of the hosts and for a matching reason.
func (n *node) countWaiting(hosts []string, since time.Time, matches func(site.Failure) bool) (count int) {
	all, waiting, _ := n.delivery.Sites()
	for _, one := range all {
		if s := one.Status(); matches(s.Why) && !s.Since.Before(since) && slices.Contains(hosts, s.Why.Host) {
			count += waiting[s.Key]
		}
	}
	return count
}

// auditRollback records an automatic configuration rollback in the audit log.
func (n *node) auditRollback(ctx context.Context, number uint64, failure string) {
	n.admin.Audit(ctx, audit.Record{By: audit.System, Action: "cluster config back", Reason: failure, Affected: []string{fmt.Sprint("configuration ", number)}, Count: 1})
}

// explainUnreadableFiles writes a line for each file of the configuration at path that this process may not read. It keeps the
// groups with which it has started, so its user may already have the permission.
func explainUnreadableFiles(w io.Writer, path string) {
	text, _ := textfile.Read(path) // the check has reported any error
	f, _ := config.DecodeLeniently(text, path, "")
	if f == nil {
		return
	}
	for _, need := range f.Needs() {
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
		return n.judgeVersion(q, &defects)(f, found)
	}
	_, err := checkFile(ctx, CheckOptions{Path: path, Node: n.file.Node, Force: true, memo: &n.memo}, &out, n.pushes.gate.LoadRunning, judge)
	if err == nil {
		err = n.checkHost(next)
	}
	if err != nil && !errors.Is(err, ErrPrinted) {
		fmt.Fprintln(&out, err)
	}
	if err != nil {
		explainUnreadableFiles(&out, path)
	}
	found := rollout.Findings{Said: out.String(), Wrong: err != nil, Defects: defects}
	if err == nil && compile.NoMailReason(n.running.Load()) == "" { // the file may already have the change
		found.Stops = compile.NoMailReason(next)
	}
	return found
}

// reloadRequest asks for a reload. text, if not nil, replaces the file, and done receives the result.
type reloadRequest struct {
	route reload.Trigger
	text  []byte
	done  chan error
}

// reloadNow has the main goroutine reload the configuration, and returns the result.
func (n *node) reloadNow(ctx context.Context, route reload.Trigger, text []byte) error {
	done := make(chan error, 1)
	select {
	case n.pushes.reloadRequests <- reloadRequest{route, text, done}:
		return <-done
	case <-ctx.Done():
		return ctx.Err()
	}
}
