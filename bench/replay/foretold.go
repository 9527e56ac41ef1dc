package replay

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"quorumta/bench/proc"
	"quorumta/bench/trial"
)

// Foretold implements "bench foretold", which checks the accuracy of impact previews. It sends the same mail
// under a base configuration and under changes to it, and compares replies and deliveries with each change's
// preview.
type Foretold struct {
	Binary   string `help:"The quorumta binary (build it with go build -o quorumta ./cmd/quorumta)." required:"" type:"existingfile"`
	Nodes    int    `help:"Number of nodes." default:"3"`
	Changes  int    `help:"Number of configuration changes." default:"20"`
	Messages int    `help:"Number of messages sent under each configuration." default:"400"`
	Seed     uint64 `help:"Random seed for the mail and the changes." default:"1"`
}

// Score counts all decisions, those predicted to change, those listed as unknown, and those predicted wrongly.
type Score struct{ Decisions, Changed, Unknown, Wrong int }

// Run measures, prints the score, and fails if any prediction was wrong.
func (c *Foretold) Run(ctx context.Context) error {
	dir, err := os.MkdirTemp("", "foretold-")
	if err != nil {
		return err
	}
	defer func() { _ = os.RemoveAll(dir) }()
	s, err := c.Measure(ctx, dir, os.Stdout)
	if err != nil {
		return err
	}
	fmt.Printf("of %d decisions, %d were predicted to change and %d were listed as unknown; %d differ from the prediction\n", s.Decisions, s.Changed, s.Unknown, s.Wrong)
	if s.Wrong > 0 {
		return errors.New("an impact preview was wrong")
	}
	return nil
}

// testbed is a cluster with its test mail and next hops.
type testbed struct {
	*trial.Trial
	hops *hops
	mail []testMessage
	// first is the base configuration. until is when the last mail was sent under it.
	first rules
	until time.Time
	// config is the first node's configuration before any push.
	config []byte
}

// Measure runs a cluster in dir, writes the score of each change to out, and returns the total.
func (c *Foretold) Measure(ctx context.Context, dir string, out io.Writer) (all Score, err error) {
	random := rand.New(rand.NewPCG(c.Seed, 0))
	b := &testbed{mail: generateMessages(random, c.Messages)}
	if b.hops, err = startHops(3); err != nil {
		return all, err
	}
	defer b.hops.close()
	b.first = baseRules(b.hops.addresses)
	b.Trial, err = trial.Start(ctx, trial.Options{Binary: c.Binary, Dir: filepath.Join(dir, "cluster"), Nodes: c.Nodes, Edit: func(_ string, config []byte) []byte {
		return withRules(config, b.first.String())
	}})
	if err != nil {
		return all, err
	}
	defer b.Close()
	if err := b.waitForNewestFormat(ctx); err != nil {
		return all, err
	}
	before, err := b.send(ctx)
	b.until = time.Now().Truncate(time.Second).Add(time.Second) // commands accept only whole seconds
	time.Sleep(time.Until(b.until))
	for n := 0; n < c.Changes && err == nil; n++ {
		var s Score
		changed, what := b.first.withRandomEdits(random, n, b.hops.addresses)
		s, err = b.tryChange(ctx, changed, before, out)
		fmt.Fprintf(out, "%s: %+v\n", what, s)
		all = Score{all.Decisions + s.Decisions, all.Changed + s.Changed, all.Unknown + s.Unknown, all.Wrong + s.Wrong}
	}
	return all, err
}

// waitForNewestFormat waits until every node uses the newest format version.
func (b *testbed) waitForNewestFormat(ctx context.Context) error {
	return trial.Wait(ctx, "the latest format version", 100*time.Millisecond, func() (bool, error) {
		for _, n := range b.Cluster.Nodes {
			var u struct{ Level, Newest int }
			if n.Query(ctx, &u, "cluster", "upgrade", "status") != nil || u.Level < u.Newest {
				return false, nil
			}
		}
		return true, nil
	})
}

// writeConfig writes the first node's configuration with the rules r to a file and returns its path.
func (b *testbed) writeConfig(r rules) (string, error) {
	node := b.Cluster.Nodes[0]
	path := filepath.Join(filepath.Dir(node.Config), "new.yaml")
	if b.config == nil {
		var err error
		if b.config, err = os.ReadFile(node.Config); err != nil {
			return "", err
		}
	}
	return path, os.WriteFile(path, withRules(b.config, r.String()), 0o600)
}

// tryChange previews a change, pushes it, resends the mail, restores the base configuration, and scores the
// preview.
func (b *testbed) tryChange(ctx context.Context, changed rules, before outcomes, out io.Writer) (s Score, err error) {
	node := b.Cluster.Nodes[0]
	path, err := b.writeConfig(changed)
	if err != nil {
		return s, err
	}
	lines, err := node.Command(ctx, "cluster", "config", "diff", path, "--details", "--since", "1h", "--until", b.until.Format(timeFlagLayout))
	if err != nil {
		return s, err
	}
	foretold := map[string]decision{}
	for d := json.NewDecoder(bytes.NewReader(lines)); d.More(); {
		var one decision
		if err := d.Decode(&one); err != nil {
			return s, err
		}
		if mark := markOf(one.Recipient); mark != "" {
			foretold[mark] = one
		}
	}
	if _, err := node.Command(ctx, "cluster", "config", "push", path); err != nil {
		return s, err
	}
	after, err := b.send(ctx)
	if err == nil {
		path, err = b.writeConfig(b.first)
	}
	if err == nil {
		_, err = node.Command(ctx, "cluster", "config", "push", path)
	}
	return score(before, after, foretold, out), err
}

// decision is a line of "cluster config diff --details".
type decision struct {
	Recipient, Unknown string
	Before, After      *fate
}

type fate struct {
	Do, Sender string
	Unseen     bool
	Header     []string
	To         []struct{ Address, Via string }
}

// outcome formats a prediction in the form of outcomes.summary.
func (f *fate) outcome() string {
	seen := []string{map[string]string{"accept": "2", "hold": "2", "discard": "2", "defer": "4", "reject": "5"}[f.Do]}
	for _, to := range f.To {
		if f.Do == "accept" && to.Via != "" && markOf(to.Address) != "" {
			seen = append(seen, formatArrival(to.Via, f.Sender, to.Address, slices.Contains(f.Header, addedField)))
		}
	}
	slices.Sort(seen)
	return strings.Join(seen, "; ")
}

// score compares the observed outcomes with the predictions and prints the differences.
func score(before, after outcomes, foretold map[string]decision, out io.Writer) (s Score) {
	for mark := range before {
		was, is := before.summary(mark), after.summary(mark)
		wantWas, want := was, was
		d, listed := foretold[mark]
		s.Decisions++
		switch {
		case d.Unknown != "", listed && d.After.Unseen && is != d.After.outcome():
			s.Unknown++
			continue
		case listed:
			s.Changed++
			wantWas, want = d.Before.outcome(), d.After.outcome()
		}
		if was != wantWas || is != want {
			s.Wrong++
			fmt.Fprintf(out, "  %s: predicted %q before and %q after, observed %q and %q\n", mark, wantWas, want, was, is)
		}
	}
	return s
}

// send sends all test mail in sequence, waits until everything but held mail is delivered, and returns the
// outcomes.
func (b *testbed) send(ctx context.Context) (outcomes, error) {
	seen := outcomes{}
	nodes := b.Cluster.SMTP()
	for i, l := range b.mail {
		if err := l.send(nodes[i%len(nodes)], seen); err != nil {
			return nil, err
		}
	}
	err := trial.Wait(ctx, "an empty queue", 100*time.Millisecond, func() (bool, error) {
		var c proc.Count
		return b.Cluster.Query(ctx, &c, "queue", "count") == nil && c.Due+c.InFlight+c.Deferred == 0, nil
	})
	b.hops.drainInto(seen)
	return seen, err
}
