package scale

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"sync"
	"time"

	"quorumta/bench/harness"
	"quorumta/bench/load"
	"quorumta/bench/sink"
	"quorumta/bench/throughput"
)

// compareWithPostfix sends one message with c.Postfix recipients, of which some fail, through three nodes and through
// Postfix. It returns the CPU time of both.
func (c *LargeCommand) compareWithPostfix(ctx context.Context) (*mailingComparison, error) {
	installRoot, err := throughput.InstallDir(c.InstallDir)
	if err != nil {
		return nil, err
	}
	postfix, err := throughput.InstallPeer(ctx, installRoot, "postfix")
	if err != nil {
		return nil, err
	}
	cluster := harness.QuorumtaKind("quorumta", harness.QuorumtaOptions{Binary: c.Binary, Nodes: 3, Edit: func(_ string, config []byte) []byte {
		return bytes.Replace(config, []byte("recipients: 1000,"), fmt.Appendf(nil, "recipients: %d,", max(c.Postfix, 1000)), 1)
	}})
	result := &mailingComparison{Recipients: c.Postfix}
	result.Cluster, err = c.measureMailing(ctx, cluster)
	if err != nil {
		return nil, err
	}
	result.Postfix, err = c.measureMailing(ctx, withRecipientLimit(postfix, c.Postfix))
	return result, err
}

// withRecipientLimit returns a Postfix that accepts the given number of recipients for a message.
func withRecipientLimit(postfix harness.SubjectKind, recipients int) harness.SubjectKind {
	return harness.SubjectKind{Name: postfix.Name, New: func(p harness.SubjectEnv) (harness.Subject, error) {
		s, err := postfix.New(p)
		if err != nil {
			return nil, err
		}
		f, err := os.OpenFile(filepath.Join(p.Dir, "etc", "main.cf"), os.O_WRONLY|os.O_APPEND, 0)
		if err != nil {
			return nil, err
		}
		_, err = fmt.Fprintf(f, "smtpd_recipient_limit = %d\n", recipients)
		return s, errors.Join(err, f.Close())
	}}
}

// measureMailing starts a relay, and returns the CPU time that it takes to try all recipients and report the failures.
func (c *LargeCommand) measureMailing(ctx context.Context, kind harness.SubjectKind) (cpu time.Duration, err error) {
	var serving sync.WaitGroup
	defer serving.Wait()
	ctx, cancel := context.WithTimeout(ctx, c.Timeout)
	defer cancel()
	hop, err := sink.Listen(sink.Options{Listen: "127.0.0.1:0", Mode: withFailures()})
	if err != nil {
		return 0, err
	}
	serving.Go(func() { _ = hop.Run(ctx) })
	relay, remove, err := kind.Create("", hop.Address())
	if err != nil {
		return 0, err
	}
	defer remove()
	defer func() { err = errors.Join(err, relay.Stop()) }()
	if err := relay.Start(ctx); err != nil {
		return 0, err
	}
	l, err := load.New(load.Options{Targets: relay.Addresses(), Sessions: 1, Count: 1, Size: 5000, Recipients: c.Postfix, CommandTimeout: c.Timeout})
	if err != nil {
		return 0, err
	}
	before, err := harness.TotalUsage(relay)
	if err != nil {
		return 0, err
	}
	if r := l.Run(ctx); r.Acknowledged != 1 {
		return 0, fmt.Errorf("%s did not accept the mailing: %v", kind.Name, r.Rejections)
	}
	if err := waitTried(ctx, hop, c.Postfix); err != nil {
		return 0, fmt.Errorf("%s: %w", kind.Name, err)
	}
	if cluster, ok := relay.(*harness.ClusterSubject); ok { // Postfix sends a single DSN
		if err := waitReported(ctx, cluster.Cluster); err != nil {
			return 0, err
		}
	}
	after, err := harness.TotalUsage(relay)
	return after.Since(before).CPU, err
}
