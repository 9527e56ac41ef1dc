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
	"sync/atomic"
	"syscall"
	"time"

	"quorumta/admin/audit"
	"quorumta/config"
	"quorumta/config/schema"
	"quorumta/config/strict"
	"quorumta/delivery/retry"
	"quorumta/delivery/site"
	"quorumta/internal/memo"
	"quorumta/internal/textfile"
	"quorumta/node/reload"
	"quorumta/node/rollout"
	"quorumta/queue/event"
	"quorumta/toolchain/compile"
	"quorumta/toolchain/lint"
)

// pushState holds the node's state for cluster-wide configuration pushes.
type pushState struct {
	*rollout.Manager
	// reloadRequests asks the main goroutine to reload.
	reloadRequests chan reloadRequest
	// validator validates every change. selection is its choice at the start, or nil if the node was given a loaded file.
	validator *reload.Validator
	selection *reload.Selection
}

// wirePushes sets up sending and receiving configuration pushes.
func (n *node) wirePushes() (err error) {
	n.pushes.reloadRequests = make(chan reloadRequest)
	if err := n.wireValidator(); err != nil {
		return err
	}
	n.previews = &previewer{pushes: &n.pushes, queue: n.queue, rejections: n.records.Rejections, retention: &n.retention, listeners: &n.listeners}
	n.checker = &pushChecker{validator: n.pushes.validator, memo: &n.memo, startConfig: n.startConfig, runningConfig: &n.runningConfig, listeners: &n.listeners}
	n.pushes.Manager, err = rollout.Open(rollout.Options{
		Node: n.cluster, File: n.startConfig.Path(), DataDir: n.startConfig.DataDir,
		Hazards: n.pushes.validator.Hazards, Validator: rolloutValidator{n.pushes.validator, n}, Log: n.log,
		Memo:   &n.memo,
		Check:  n.checker.checkPushedFile,
		Reload: func(ctx context.Context) error { return n.reloadNow(ctx, reload.TriggerPush, nil) },
		Now:    n.queue.Now, Preview: n.previews.previewBeforePush, Impact: n.previews.summarizeImpact, Attribute: n.previews.newAttribution,
		OnRollback: n.auditRollback, IsReloadable: isReloadable,
		CountBlocked: n.countBlocked, CountUnreachable: n.countUnreachable, Inventory: n.checker.listPushedFiles, Witness: n.startConfig.Cluster.Witness,
		Loaded:       func() *config.File { return cmp.Or(n.runningConfig.Load(), n.startConfig) },
		AcceptedCopy: n.pushes.validator.AcceptedCopy, Admit: n.pushes.validator.Admit,
		CountCredentials: func() map[string]int { return n.appCredentials.CountUsable() },
		Mode:             func() rollout.Mode { return rollout.Mode(n.runningConfig.Load().Cluster.ManagedBy) },
	}, n.startConfig.Digest())
	if err != nil {
		return err
	}
	n.backups.Attachment = n.pushes.BackUpFiles
	n.edits = editReporter{pushes: &n.pushes, cluster: n.cluster, runningConfig: &n.runningConfig}
	return n.edits.registerMetrics(n.telemetry.Meter("config"))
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
	n.records.Audit.Add(ctx, audit.Record{
		By: audit.SystemActor, Action: "cluster config back", Reason: failure, Affected: []string{fmt.Sprint("configuration ", number)}, Count: 1,
	})
}

// explainUnreadableFiles writes a line for each file of the configuration at path that this process may not read. It keeps the
// groups with which it has started, so its user may already have the permission.
func explainUnreadableFiles(w io.Writer, path string) {
	text, _ := textfile.Read(path) // the check has reported any error
	f, _ := config.DecodeLeniently(nil, text, path, "")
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

// pushChecker validates a pushed configuration against the running one and this host.
type pushChecker struct {
	validator     *reload.Validator
	memo          *memo.Store
	startConfig   *config.File
	runningConfig *atomic.Pointer[config.File]
	listeners     *atomic.Pointer[listenerSet]
}

// checkPushedFile validates a file as the check command does, but tolerates the errors that the node already has. It
// also reports whether the file would stop all mail.
func (n *pushChecker) checkPushedFile(ctx context.Context, q rollout.Candidate) rollout.Findings {
	path := q.Path
	var out bytes.Buffer
	var defects rollout.Defects
	var next *config.File
	judge := func(f *config.File, found []strict.Finding) []strict.Finding {
		next = f
		return n.versionDefectSelector(q, &defects)(f, found)
	}
	result, err := checkFile(ctx, CheckOptions{Path: path, Node: n.startConfig.Node, Force: true, memo: n.memo}, n.validator.LoadRunning, judge)
	if err == nil {
		result.warn(lint.FindWidenedApplications(n.runningConfig.Load(), next)...)
		err = n.checkHost(next)
	}
	result.Print(&out)
	if err != nil && !errors.Is(err, ErrCheckFailed) {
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
