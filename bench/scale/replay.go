package scale

import (
	"context"
	_ "embed" // for the rules
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"time"

	"quorumta/bench/harness"
	"quorumta/bench/history"
	"quorumta/bench/load"
)

// ReplayCommand implements "bench replay".
type ReplayCommand struct {
	Binary   string `help:"The quorumta binary (build it with go build -o quorumta ./cmd/quorumta)." required:"" type:"existingfile"`
	Nodes    int    `help:"Number of nodes." default:"3"`
	Messages int    `help:"Number of messages in the replayed day." default:"1000000"`
}

// Limits on the time to replay a million messages, and on the loss of relay throughput meanwhile.
const (
	maxReplayTime     = 5 * time.Minute
	maxThroughputLoss = 0.05
)

// timeFlagLayout is the time format of the --until flag.
const timeFlagLayout = "2006-01-02T15:04:05"

// Run restores a day of history to a new cluster and times an impact preview while the cluster relays mail at half of
// its maximum rate. It prints the results and fails if a limit is exceeded.
func (c *ReplayCommand) Run(ctx context.Context) error {
	dir, err := os.MkdirTemp("", "replay-")
	if err != nil {
		return err
	}
	defer func() { _ = os.RemoveAll(dir) }()
	backup := filepath.Join(dir, "day.backup")
	now := time.Now()
	if err := history.Write(ctx, backup, history.Options{Messages: c.Messages, Shards: c.Nodes, From: now.Add(-24 * time.Hour), Until: now}); err != nil {
		return err
	}
	t, err := harness.StartTrial(ctx, harness.TrialOptions{
		Binary: c.Binary, Dir: filepath.Join(dir, "cluster"), Nodes: c.Nodes,
		Trust: harness.LoopbackNetwork, Backup: backup, Edit: func(_ string, config []byte) []byte {
			return withRules(config, fiftyRulesFor(smarthostOf(config)))
		},
	})
	if err != nil {
		return err
	}
	defer t.Close()
	if err := WaitIndexed(ctx, t.Cluster.Nodes); err != nil { // wait for indexing to finish
		return err
	}
	fullLoadReport, err := t.Load(ctx, load.Options{Duration: 15 * time.Second})
	err = errors.Join(err, t.WaitEmpty(ctx))
	if err != nil {
		return err
	}
	elapsed, rate, err := c.previewUnderLoad(ctx, t, now, fullLoadReport.Rate/2)
	if err != nil {
		return err
	}
	fmt.Printf("replayed in %.0f s while relaying %.0f of the %.0f messages per second offered (%.1f %%); full load is %.0f\n",
		elapsed.Seconds(), rate, fullLoadReport.Rate/2, 200*rate/fullLoadReport.Rate, fullLoadReport.Rate)
	// maxReplayTime applies to a million messages.
	if elapsed > maxReplayTime*time.Duration(c.Messages)/1_000_000 || rate < (1-maxThroughputLoss)*fullLoadReport.Rate/2 {
		return errors.New("the impact preview took too long or slowed down new mail too much")
	}
	return nil
}

// previewUnderLoad previews a change against the day's history while sending mail at rate. It returns the
// preview's duration and the relay rate meanwhile.
func (c *ReplayCommand) previewUnderLoad(ctx context.Context, t *harness.Trial, until time.Time, rate float64) (time.Duration, float64, error) {
	node := t.Cluster.Nodes[0]
	config, err := os.ReadFile(node.Config)
	if err != nil {
		return 0, 0, err
	}
	changed := strings.NewReplacer(`"mx1.mail3.example"`, `"mx2.mail3.example"`, "message.size > 299000", "message.size > 290000").Replace(string(config))
	path := filepath.Join(filepath.Dir(node.Config), "new.yaml")
	if err := os.WriteFile(path, []byte(changed), 0o600); err != nil {
		return 0, 0, err
	}
	sending, stop := context.WithCancel(ctx)
	sent := make(chan error, 1)
	go func() {
		_, err := t.Load(sending, load.Options{Rate: rate})
		sent <- err
	}()
	time.Sleep(2 * time.Second) // let the load reach a steady state
	start := time.Now()
	before := t.Sink.Stats().Messages
	out, err := node.Command(ctx, "cluster", "config", "diff", path, "--since", "25h", "--until", until.Format(timeFlagLayout))
	elapsed := time.Since(start)
	relayed := t.Sink.Stats().Messages - before
	stop()
	fmt.Printf("%s\n", out)
	return elapsed, float64(relayed) / elapsed.Seconds(), errors.Join(err, <-sent)
}

// rulesOfInit matches the mail-handling keys in a generated configuration, and smarthost captures its next
// hop.
var (
	rulesOfInit      = regexp.MustCompile(`(?s)\nlimits:.*\nretry:`)
	smarthostPattern = regexp.MustCompile(`name: smarthost, hosts: \["([^"]+)"\]`)
)

// withRules replaces the mail-handling keys of a generated configuration.
func withRules(config []byte, rules string) []byte {
	return rulesOfInit.ReplaceAllLiteral(config, []byte("\n"+rules+"retry:"))
}

// smarthostOf returns the smarthost address in a generated configuration.
func smarthostOf(config []byte) string { return string(smarthostPattern.FindSubmatch(config)[1]) }

// fiftyRulesFor returns 50 rules of different kinds, which most mail passes, for the given smarthost.
func fiftyRulesFor(smarthost string) string {
	return strings.ReplaceAll(fiftyRules, "SMARTHOST", smarthost)
}

//go:embed fifty.yaml
var fiftyRules string
