package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"time"

	"quorumta/bench/harness"
	"quorumta/bench/load"
	"quorumta/bench/sink"
)

// verdictCmd implements "bench verdict".
type verdictCmd struct {
	Load   []string `help:"Records written by bench load." required:"" type:"existingfile"`
	Sink   []string `help:"Results written by bench sink." required:"" type:"existingfile"`
	Events string   `help:"Output of quorumta events. Recipients that it lists as in doubt may have duplicates." type:"existingfile"`
	JSON   bool     `help:"Print the verdict as JSON."`
}

// Run compares the load and sink records, prints the verdict, and returns an error if it is negative.
func (c *verdictCmd) Run() error {
	j, err := newJudge(c.Events)
	if err != nil {
		return err
	}
	for _, path := range c.Sink {
		if err := readFile(path, j.ReadSink); err != nil {
			return err
		}
	}
	for _, path := range c.Load {
		if err := readFile(path, j.ReadLoad); err != nil {
			return err
		}
	}
	return printVerdict(j.Verdict(), c.JSON)
}

// runCmd implements "bench run".
type runCmd struct {
	loadFlags
	sinkFlags
	SettleTime time.Duration `help:"How long to wait without progress for acknowledged mail to arrive." default:"30s" name:"settle"`
	Events     string        `help:"File or pipe with the output of quorumta events, read at the end." type:"path"`
}

// Run generates load, waits until all acknowledged mail has arrived or progress stops, and prints the verdict.
func (c *runCmd) Run(ctx context.Context) error {
	s, stop, err := c.start(ctx)
	if err != nil {
		return err
	}
	var records []load.Record
	l, err := load.New(c.loadFlags.options(func(r load.Record) { records = append(records, r) }))
	if err != nil {
		return errors.Join(err, stop())
	}
	report := l.Run(ctx)
	waitForRecipients(ctx, s, report.Recipients, c.SettleTime)
	if err := errors.Join(stop(), printReport(os.Stderr, report)); err != nil {
		return err
	}
	j, err := newJudge(c.Events)
	if err != nil {
		return err
	}
	j.AddSinkStats(s.Stats())
	for _, r := range records {
		j.AddRecord(r)
	}
	err = s.Each(func(v sink.Arrival) error {
		j.AddArrival(v)
		return nil
	})
	if err != nil {
		return err
	}
	return printVerdict(j.Verdict(), c.JSON)
}

// waitForRecipients waits until the sink has seen the given number of recipients, or nothing new for
// idleTimeout.
func waitForRecipients(ctx context.Context, s *sink.Sink, recipients int64, idleTimeout time.Duration) {
	tick := time.NewTicker(100 * time.Millisecond)
	defer tick.Stop()
	var seen int64
	progress := time.Now()
	for time.Since(progress) < idleTimeout {
		now := s.Stats().Recipients
		if now >= recipients {
			return
		}
		if now != seen {
			seen = now
			progress = time.Now()
		}
		select {
		case <-tick.C:
		case <-ctx.Done():
			return
		}
	}
}

// newJudge returns a Judge that knows the in-doubt recipients in the events file, if one is named.
func newJudge(events string) (*harness.Judge, error) {
	var d harness.InDoubtCounts
	if events == "" {
		return harness.NewJudge(d), nil
	}
	err := readFile(events, func(r io.Reader) (err error) {
		d, err = harness.ReadInDoubtCounts(r)
		return err
	})
	return harness.NewJudge(d), err
}

// readFile opens path and passes it to read.
func readFile(path string, read func(io.Reader) error) error {
	f, err := os.Open(path)
	if err != nil {
		return err
	}
	defer f.Close()
	if err := read(f); err != nil {
		return fmt.Errorf("%s: %w", path, err)
	}
	return nil
}

// printVerdict prints v and returns errVerdict if it is negative.
func printVerdict(v harness.Verdict, asJSON bool) error {
	print := v.Print
	if asJSON {
		print = func(w io.Writer) error { return printJSON(w, v) }
	}
	if err := print(os.Stdout); err != nil {
		return err
	}
	if !v.OK() {
		return errVerdict
	}
	return nil
}
