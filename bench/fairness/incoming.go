package fairness

import (
	"context"
	"fmt"
	"io"
	"os"
	"sync/atomic"
	"time"

	"quorumta/bench/harness"
	"quorumta/bench/load"
)

// inboundLimitResult is the result of testing an inbound rate limit while a node is killed.
type inboundLimitResult struct {
	// Limit is the number of messages allowed per hour. Killed names the node that was killed after half of
	// them.
	Limit  int64
	Killed string
	// Accepted and Deferred count accepted and deferred messages. Unknown counts those without a final reply,
	// which may have counted against the limit.
	Accepted, Deferred, Unknown int64
	Seconds                     float64
}

// maxOvershoot is the fraction by which an inbound limit may be exceeded. minUsed is the fraction that must be
// usable: messages in progress on the killed node are counted but lost.
const maxOvershoot, minUsed = 0.02, 0.95

// OK reports whether the limit was both enforced and nearly reached.
func (in inboundLimitResult) OK() bool {
	return float64(in.Accepted) <= float64(in.Limit)*(1+maxOvershoot) && float64(in.Accepted+in.Unknown) >= float64(in.Limit)*minUsed
}

// Print writes the result on one line.
func (in inboundLimitResult) Print(w io.Writer) error {
	_, err := fmt.Fprintf(w, "%s killed halfway: accepted %d messages against a limit of %d per hour (%+.1f %%), %d unknown, %d refused, in %.1f s; within %.0f %% of the limit: %v\n",
		in.Killed, in.Accepted, in.Limit, 100*(float64(in.Accepted)/float64(in.Limit)-1), in.Unknown, in.Deferred, in.Seconds, 100*maxOvershoot, in.OK())
	return err
}

// runIncoming tests the inbound limit once for each node that can be killed.
func (c *LimitsCommand) runIncoming(ctx context.Context) error {
	withinLimit := true
	for i := range c.Nodes {
		r, err := c.measureWithKill(ctx, i)
		if err != nil {
			return err
		}
		if err := r.Print(os.Stdout); err != nil {
			return err
		}
		withinLimit = withinLimit && r.OK()
	}
	if !withinLimit {
		return fmt.Errorf("a limit was exceeded or underused")
	}
	return nil
}

// measureWithKill offers twice the inbound limit to all nodes, and kills the given node when half of the limit
// has been accepted.
func (c *LimitsCommand) measureWithKill(ctx context.Context, node int) (r inboundLimitResult, err error) {
	r.Limit = c.InboundLimit
	dir, err := os.MkdirTemp("", "limits-")
	if err != nil {
		return r, err
	}
	defer func() { _ = os.RemoveAll(dir) }()
	startCtx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	t, err := harness.StartTrial(startCtx, harness.TrialOptions{
		Binary: c.Binary, Dir: dir, Nodes: c.Nodes, Trust: harness.LoopbackNetwork,
		Edit: func(_ string, config []byte) []byte {
			return fmt.Appendf(config, "\nrates:\n  - {name: all, per: sender, messages: %d/1h}\n", c.InboundLimit)
		},
	})
	if err != nil {
		return r, err
	}
	defer t.Close()
	victim := t.Cluster.Nodes[node]
	r.Killed = victim.Name
	var accepted atomic.Int64
	halfAccepted := make(chan struct{})
	l, err := t.NewLoad(load.Options{Sessions: 12, Count: 2 * c.InboundLimit, Size: 2000, OnRecord: func(x load.Record) {
		if x.Class == load.Acknowledged && accepted.Add(1) == c.InboundLimit/2 {
			close(halfAccepted)
		}
	}})
	if err != nil {
		return r, err
	}
	killCtx, stop := context.WithCancel(ctx)
	killed := make(chan struct{})
	go func() {
		defer close(killed)
		select {
		case <-halfAccepted:
			victim.Kill()
		case <-killCtx.Done():
		}
	}()
	start := time.Now()
	report := l.Run(ctx)
	stop()
	<-killed
	r.Accepted = report.Acknowledged
	r.Deferred = report.Transient
	r.Unknown = report.Unknown
	r.Seconds = time.Since(start).Seconds()
	return r, ctx.Err()
}
