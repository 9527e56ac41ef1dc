package faults

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"time"

	"quorumta/bench/harness"
	"quorumta/bench/load"
	"quorumta/bench/sink"
)

// This file has the planned operations that administrators perform under load.

// runCommand runs a quorumta command on the first running node.
func (r *round) runCommand(ctx context.Context, args ...string) error {
	for _, m := range r.members {
		if m.IsRunning() {
			if out, err := m.Command(ctx, args...); err != nil {
				return fmt.Errorf("%v: %w: %s", args, err, bytes.TrimSpace(out))
			}
			return nil
		}
	}
	return errors.New("no node is running")
}

// pushConfiguration pushes a changed configuration to the cluster, and then the original.
func pushConfiguration(ctx context.Context, r *round) error {
	text, err := os.ReadFile(r.members[0].Config)
	if err != nil {
		return err
	}
	file := filepath.Join(r.dir, "pushed.yaml")
	if err := os.WriteFile(file, bytes.Replace(text, []byte("warn_after: [4h]"), []byte("warn_after: [5h]"), 1), 0o600); err != nil {
		return err
	}
	if err := r.runCommand(ctx, "cluster", "config", "push", file); err != nil {
		return err
	}
	if err := r.wait(ctx, r.o.faultDuration()/2); err != nil {
		return err
	}
	if err := os.WriteFile(file, text, 0o600); err != nil {
		return err
	}
	return r.runCommand(ctx, "cluster", "config", "push", file)
}

// rotateCA replaces the cluster's CA and all node certificates. It then installs the certificates, without which a
// node that loses its data in a later round cannot rejoin.
func rotateCA(ctx context.Context, r *round) error {
	if err := r.runCommand(ctx, "cluster", "certificate", "rotate"); err != nil {
		return err
	}
	for _, m := range r.members {
		if _, err := m.Command(ctx, "cluster", "certificate", "install"); err != nil {
			return err
		}
	}
	return nil
}

// backUp writes a backup and verifies it.
func backUp(ctx context.Context, r *round) error {
	file := filepath.Join(r.dir, "backup")
	if err := r.runCommand(ctx, "cluster", "backup", file); err != nil {
		return err
	}
	out, err := exec.CommandContext(ctx, r.o.Binary, "cluster", "inspect", file).CombinedOutput()
	if err != nil {
		return fmt.Errorf("validate the backup: %w: %s", err, bytes.TrimSpace(out))
	}
	return os.Remove(file)
}

// upgrade restarts each node with the new binary and then finalizes the upgrade.
func upgrade(ctx context.Context, r *round) error {
	r.trial.Cluster.SetBinary(r.o.Binary)
	if err := rollingRestart(ctx, r); err != nil {
		return err
	}
	return r.runCommand(ctx, "cluster", "upgrade", "finish")
}

// maxResumeDelay is the maximum delay of new mail after the next hop returns, regardless of the backlog.
const maxResumeDelay = 5 * time.Second

// observePeriod is how long maxResumeDelay is enforced after the next hop returns.
const observePeriod = 10 * time.Second

// remoteDown simulates a next-hop outage for the hold time.
func remoteDown(ctx context.Context, r *round) error {
	return r.nextHopOutage(ctx, r.o.faultDuration())
}

// nextHopOutage makes the next hop refuse connections for duration, then checks that new mail is delivered within
// maxResumeDelay.
func (r *round) nextHopOutage(ctx context.Context, duration time.Duration) error {
	if err := r.setSinkMode(sink.Mode{Action: sink.Refuse}); err != nil {
		return err
	}
	var waiting harness.QueueCount
	err := r.wait(ctx, duration)
	if err == nil {
		err = r.trial.Cluster.Query(ctx, &waiting, "queue", "count")
	}
	if err := errors.Join(err, r.setSinkMode(sink.Mode{Delay: sink.Duration(hopDelay)})); err != nil {
		return err
	}
	restoredAt := time.Now()
	if err := r.wait(ctx, observePeriod+maxResumeDelay); err != nil {
		return err
	}
	delays := r.deliveryDelays(restoredAt)
	if len(delays) == 0 {
		return errors.New("no new mail was accepted after the next hop recovered")
	}
	slowest := delays[len(delays)-1]
	r.note = fmt.Sprintf("%d messages were queued; for %d new messages after the next hop recovered, the median delay was %.1f s and the maximum %.1f s",
		waiting.Total, len(delays), delays[len(delays)/2].Seconds(), slowest.Seconds())
	if slowest > maxResumeDelay {
		return fmt.Errorf("new mail must be delivered within %v: %s", maxResumeDelay, r.note)
	}
	return nil
}

// deliveryDelays returns the sorted delays from acceptance to delivery of the messages accepted within
// observePeriod after since. Undelivered messages count with their age.
func (r *round) deliveryDelays(since time.Time) []time.Duration {
	r.mu.Lock()
	accepted := map[string]time.Time{}
	for _, rec := range r.records {
		if rec.Class == load.Acknowledged && rec.At.After(since) && rec.At.Sub(since) < observePeriod {
			accepted[rec.ID] = rec.At
		}
	}
	r.mu.Unlock()
	var delays []time.Duration
	_ = r.trial.Sink.Each(func(s sink.Arrival) error {
		if at, ok := accepted[s.ID]; ok {
			delays = append(delays, s.First.Sub(at))
			delete(accepted, s.ID)
		}
		return nil
	})
	for _, at := range accepted {
		delays = append(delays, time.Since(at))
	}
	slices.Sort(delays)
	return delays
}
