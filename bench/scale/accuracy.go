package scale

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

	"quorumta/bench/harness"
)

// PreviewAccuracyCommand implements "bench foretold", which checks the accuracy of impact previews. It sends the same mail
// under a base configuration and under changes to it, and compares replies and deliveries with each change's
// preview.
type PreviewAccuracyCommand struct {
	Binary   string `help:"The quorumta binary (build it with go build -o quorumta ./cmd/quorumta)." required:"" type:"existingfile"`
	Nodes    int    `help:"Number of nodes." default:"3"`
	Changes  int    `help:"Number of configuration changes." default:"20"`
	Messages int    `help:"Number of messages sent under each configuration." default:"400"`
	Seed     uint64 `help:"Random seed for the mail and the changes." default:"1"`
}

// PreviewScore counts all decisions, those predicted to change, those listed as unknown, and those predicted wrongly.
type PreviewScore struct{ Decisions, Changed, Unknown, Wrong int }

// Run measures, prints the score, and fails if any prediction was wrong.
func (f *PreviewAccuracyCommand) Run(ctx context.Context) error {
	dir, err := os.MkdirTemp("", "foretold-")
	if err != nil {
		return err
	}
	defer func() { _ = os.RemoveAll(dir) }()
	s, err := f.Measure(ctx, dir, os.Stdout)
	if err != nil {
		return err
	}
	fmt.Printf("of %d decisions, %d were predicted to change and %d were listed as unknown; %d differ from the prediction\n", s.Decisions, s.Changed, s.Unknown, s.Wrong)
	if s.Wrong > 0 {
		return errors.New("an impact preview was wrong")
	}
	return nil
}

// previewTestbed is a cluster with its test mail and next hops.
type previewTestbed struct {
	*harness.Trial
	hops *hopSet
	mail []testMessage
	// base is the base configuration. until is when the last mail was sent under it.
	base  ruleConfig
	until time.Time
	// config is the first node's configuration before any push.
	config []byte
}

// Measure runs a cluster in dir, writes the score of each change to out, and returns the total.
func (f *PreviewAccuracyCommand) Measure(ctx context.Context, dir string, out io.Writer) (all PreviewScore, err error) {
	random := rand.New(rand.NewPCG(f.Seed, 0))
	b := &previewTestbed{mail: generateMessages(random, f.Messages)}
	b.hops, err = startHops(3)
	if err != nil {
		return all, err
	}
	defer b.hops.close()
	b.base = baseRules(b.hops.addresses)
	b.Trial, err = harness.StartTrial(ctx, harness.TrialOptions{
		Binary: f.Binary, Dir: filepath.Join(dir, "cluster"), Nodes: f.Nodes, Trust: harness.LoopbackNetwork, Edit: func(_ string, config []byte) []byte {
			return withRules(config, b.base.String())
		},
	})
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
	for n := 0; n < f.Changes && err == nil; n++ {
		var s PreviewScore
		changed, descriptions := b.base.withRandomEdits(random, n, b.hops.addresses)
		s, err = b.tryChange(ctx, changed, before, out)
		fmt.Fprintf(out, "%s: %+v\n", descriptions, s)
		all = PreviewScore{all.Decisions + s.Decisions, all.Changed + s.Changed, all.Unknown + s.Unknown, all.Wrong + s.Wrong}
	}
	return all, err
}

// waitForNewestFormat waits until every node uses the newest format version.
func (tb *previewTestbed) waitForNewestFormat(ctx context.Context) error {
	return harness.WaitFor(ctx, "the latest format version", 100*time.Millisecond, func() (bool, error) {
		for _, n := range tb.Cluster.Nodes {
			var u struct {
				Level  int `json:"Level"`
				Newest int `json:"Newest"`
			}
			if n.Query(ctx, &u, "cluster", "upgrade", "status") != nil || u.Level < u.Newest {
				return false, nil
			}
		}
		return true, nil
	})
}

// writeConfig writes the first node's configuration with the rules r to a file and returns its path.
func (tb *previewTestbed) writeConfig(r ruleConfig) (string, error) {
	node := tb.Cluster.Nodes[0]
	path := filepath.Join(filepath.Dir(node.Config), "new.yaml")
	if tb.config == nil {
		var err error
		tb.config, err = os.ReadFile(node.Config)
		if err != nil {
			return "", err
		}
	}
	return path, os.WriteFile(path, withRules(tb.config, r.String()), 0o600)
}

// tryChange previews a change, pushes it, resends the mail, restores the base configuration, and scores the
// preview.
func (tb *previewTestbed) tryChange(ctx context.Context, changed ruleConfig, before outcomes, out io.Writer) (s PreviewScore, err error) {
	node := tb.Cluster.Nodes[0]
	path, err := tb.writeConfig(changed)
	if err != nil {
		return s, err
	}
	lines, err := node.Command(ctx, "cluster", "config", "diff", path, "--details", "--since", "1h", "--until", tb.until.Format(timeFlagLayout))
	if err != nil {
		return s, err
	}
	predicted := map[string]previewDecision{}
	for d := json.NewDecoder(bytes.NewReader(lines)); d.More(); {
		var one previewDecision
		if err := d.Decode(&one); err != nil {
			return s, err
		}
		if token := tokenOf(one.Recipient); token != "" {
			predicted[token] = one
		}
	}
	if _, err := node.Command(ctx, "cluster", "config", "push", "--force", path); err != nil {
		return s, err
	}
	after, err := tb.send(ctx)
	if err == nil {
		path, err = tb.writeConfig(tb.base)
	}
	if err == nil {
		_, err = node.Command(ctx, "cluster", "config", "push", "--force", path)
	}
	return scorePreview(before, after, predicted, out), err
}

// previewDecision is a line of "cluster config diff --details".
type previewDecision struct {
	Recipient string            `json:"Recipient"`
	Unknown   string            `json:"Unknown"`
	Before    *recipientOutcome `json:"Before"`
	After     *recipientOutcome `json:"After"`
}

type recipientOutcome struct {
	Do     string   `json:"Do"`
	Sender string   `json:"Sender"`
	Unseen bool     `json:"Unseen"`
	Header []string `json:"Header"`
	To     []struct {
		Address string `json:"Address"`
		Via     string `json:"Via"`
	} `json:"To"`
}

// outcome formats a prediction in the form of outcomes.summary.
func (f *recipientOutcome) outcome() string {
	seen := []string{map[string]string{"accept": "2", "hold": "2", "discard": "2", "defer": "4", "reject": "5"}[f.Do]}
	for _, to := range f.To {
		if f.Do == "accept" && to.Via != "" && tokenOf(to.Address) != "" {
			seen = append(seen, formatArrival(to.Via, f.Sender, to.Address, slices.Contains(f.Header, addedField)))
		}
	}
	slices.Sort(seen)
	return strings.Join(seen, "; ")
}

// scorePreview compares the observed outcomes with the predictions and prints the differences.
func scorePreview(before, after outcomes, predicted map[string]previewDecision, out io.Writer) (s PreviewScore) {
	for token := range before {
		old := before.summary(token)
		is := after.summary(token)
		wantOld := old
		want := old
		d, listed := predicted[token]
		s.Decisions++
		switch {
		case d.Unknown != "", listed && d.After.Unseen && is != d.After.outcome():
			s.Unknown++
			continue
		case listed:
			s.Changed++
			wantOld = d.Before.outcome()
			want = d.After.outcome()
		}
		if old != wantOld || is != want {
			s.Wrong++
			fmt.Fprintf(out, "  %s: predicted %q before and %q after, observed %q and %q\n", token, wantOld, want, old, is)
		}
	}
	return s
}

// send sends all test mail in sequence, waits until everything but held mail is delivered, and returns the
// outcomes.
func (tb *previewTestbed) send(ctx context.Context) (outcomes, error) {
	seen := outcomes{}
	nodes := tb.Cluster.SMTPAddresses()
	for i, l := range tb.mail {
		if err := l.send(nodes[i%len(nodes)], seen); err != nil {
			return nil, err
		}
	}
	err := harness.WaitFor(ctx, "an empty queue", 100*time.Millisecond, func() (bool, error) {
		var c harness.QueueCount
		return tb.Cluster.Query(ctx, &c, "queue", "count") == nil && c.Due+c.InFlight+c.Deferred == 0, nil
	})
	tb.hops.drainInto(seen)
	return seen, err
}
