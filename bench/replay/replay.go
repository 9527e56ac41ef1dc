// Package replay measures forecasts: how soon they are there, and whether they come true. The tests of the
// program make the second measurement too, in small.
package replay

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

	"quorumta/bench/history"
	"quorumta/bench/load"
	"quorumta/bench/lookup"
	"quorumta/bench/trial"
)

// Command is bench replay.
type Command struct {
	Binary   string `help:"The program: go build -o quorumta ./cmd/quorumta." required:"" type:"existingfile"`
	Nodes    int    `help:"Nodes." default:"3"`
	Messages int    `help:"Messages of the day." default:"1000000"`
}

// The verdict: how long a million messages may take, and how much of its rate the mail beside may lose.
const (
	mayTake = 5 * time.Minute
	mayLose = 0.05
)

// inCommands is the form of a time there.
const inCommands = "2006-01-02T15:04:05"

// Run measures, prints, and fails where a bound is not kept.
func (c *Command) Run(ctx context.Context) error {
	dir, err := os.MkdirTemp("", "replay-")
	if err != nil {
		return err
	}
	defer func() { _ = os.RemoveAll(dir) }()
	backup, now := filepath.Join(dir, "day.backup"), time.Now()
	if err := history.Write(ctx, backup, history.Options{Messages: c.Messages, Shards: c.Nodes, From: now.Add(-24 * time.Hour), Until: now}); err != nil {
		return err
	}
	t, err := trial.Start(ctx, trial.Options{Binary: c.Binary, Dir: filepath.Join(dir, "cluster"), Nodes: c.Nodes, Backup: backup, Edit: func(_ string, config []byte) []byte {
		return withRules(config, fifty(smarthostOf(config)))
	}})
	if err != nil {
		return err
	}
	defer t.Close()
	if err := lookup.Ready(ctx, t.Cluster.Nodes); err != nil { // the nodes index the day first
		return err
	}
	full, err := t.Load(ctx, load.Options{Duration: 15 * time.Second})
	if err = errors.Join(err, t.WaitEmpty(ctx)); err != nil {
		return err
	}
	took, rate, err := c.beside(ctx, t, now, full.Rate/2)
	if err != nil {
		return err
	}
	fmt.Printf("played in %.0f s, beside %.0f messages a second of %.0f that were due (%.1f %%); full load is %.0f\n", took.Seconds(), rate, full.Rate/2, 200*rate/full.Rate, full.Rate)
	if took > mayTake*time.Duration(c.Messages)/1_000_000 || rate < (1-mayLose)*full.Rate/2 {
		return errors.New("the forecast costs too much")
	}
	return nil
}

// beside has the day played while mail is due at a rate. It returns how long that took, and at what rate mail
// was relayed meanwhile.
func (c *Command) beside(ctx context.Context, t *trial.Trial, until time.Time, rate float64) (time.Duration, float64, error) {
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
	sending, enough := context.WithCancel(ctx)
	sent := make(chan error, 1)
	go func() {
		_, err := t.Load(sending, load.Options{Rate: rate})
		sent <- err
	}()
	time.Sleep(2 * time.Second) // until it flows
	began, before := time.Now(), t.Sink.Stats().Messages
	out, err := node.Command(ctx, "cluster", "config", "diff", path, "--since", "25h", "--until", until.Format(inCommands))
	took, relayed := time.Since(began), t.Sink.Stats().Messages-before
	enough()
	fmt.Printf("%s\n", out)
	return took, float64(relayed) / took.Seconds(), errors.Join(err, <-sent)
}

// rulesOfInit are the keys that say what becomes of mail, as init writes them, and smarthost its next hop.
var (
	rulesOfInit = regexp.MustCompile(`(?s)\nlimits:.*\nretry:`)
	smarthost   = regexp.MustCompile(`name: smarthost, hosts: \["([^"]+)"\]`)
)

// withRules is a configuration with others of these keys.
func withRules(config []byte, rules string) []byte {
	return rulesOfInit.ReplaceAllLiteral(config, []byte("\n"+rules+"retry:"))
}

func smarthostOf(config []byte) string { return string(smarthost.FindSubmatch(config)[1]) }

// fifty are so many rules, each of another kind, which most mail gets past.
func fifty(smarthost string) string { return strings.ReplaceAll(fiftyRules, "SMARTHOST", smarthost) }

//go:embed fifty.yaml
var fiftyRules string
