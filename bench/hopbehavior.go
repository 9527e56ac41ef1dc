package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"text/tabwriter"
	"time"

	"quorumta/bench/harness"
	"quorumta/bench/load"
	"quorumta/bench/report"
	"quorumta/bench/sink"
	"quorumta/bench/throughput"
)

// hopBehaviorCmd implements "bench habits".
type hopBehaviorCmd struct {
	clusterFlags
	Behavior  []string `help:"Habits of the next hop to measure." enum:"scan,connections,rate,greylist" default:"scan,connections,rate,greylist" name:"habit"`
	OldBinary string   `help:"Another quorumta binary to measure." type:"existingfile" name:"older"`
	NoPostfix bool     `help:"Skip Postfix, which requires root."`

	Scan        time.Duration `help:"Habit scan: time for which the next hop scans each message." default:"200ms"`
	Connections int           `help:"Habit connections: number of connections that the next hop allows." default:"3"`
	Rate        int           `help:"Habit rate: number of messages that the next hop allows in each period." default:"14"`
	Period      time.Duration `help:"Habit rate: length of the period." default:"1s" name:"per"`
	Window      sink.Window   `help:"Habit rate: how the next hop counts (sliding, fixed or bucket)." enum:"sliding,fixed,bucket" default:"sliding"`
	Greylist    time.Duration `help:"Habit greylist: time for which the next hop defers each new recipient." default:"60s"`

	Messages   int           `help:"Number of messages; 0 means 2,000 for scan, 50 for greylist and otherwise 600." default:"0"`
	Spread     bool          `help:"Submit the mail to all nodes instead of one."`
	Timeout    time.Duration `help:"Time after which a run is stopped." default:"100s"`
	InstallDir string        `help:"Directory in which Postfix is installed and kept; must not be under /usr, /etc, /var or /run." type:"path" name:"rooms"`
	Dir        string        `help:"Directory for data and configurations." type:"path"`
	Out        string        `help:"Path prefix for the JSON report: NAME.json." placeholder:"NAME" type:"path"`
}

const (
	// hopRoundTrip is the next hop's round-trip time, and limitedHopDelay the time that a hop with a limit takes for a
	// message.
	hopRoundTrip    = 20 * time.Millisecond
	limitedHopDelay = 50 * time.Millisecond
)

// hopBehavior is one behavior of a next hop, with the mail that is sent to it.
type hopBehavior struct {
	name        string
	description string
	mode        sink.Mode
	messages    int
	// limit is the shortest time in which the hop accepts the messages, or 0 if it sets none.
	limit time.Duration
	// tuning lists the Postfix settings that suit the hop.
	tuning []string
}

// Validate is called by the flag parser.
func (c *hopBehaviorCmd) Validate() error {
	if c.Connections < 1 || c.Rate < 1 || c.Period <= 0 || c.Messages < 0 {
		return errors.New("--connections, --rate and --per must be positive, and --messages must not be negative")
	}
	return nil
}

// Run measures each subject with each behavior and prints the table.
func (c *hopBehaviorCmd) Run(ctx context.Context) error {
	if !c.NoPostfix && os.Geteuid() != 0 {
		return errors.New("installing Postfix in its sandbox requires root; --no-postfix skips it")
	}
	record, err := harness.NewProvenance(ctx, c.Binary)
	if err != nil {
		return err
	}
	dir, remove, err := makeWorkDir(c.Dir)
	if err != nil {
		return err
	}
	defer remove()
	results, err := c.measureAll(ctx, dir)
	record.Finish()
	habits := report.Habits{Provenance: record, Results: results}
	return errors.Join(err, printBehaviorResults(os.Stdout, results), writeReport(c.Out, habits))
}

// measureAll returns the results of all runs, or of those before the first error.
func (c *hopBehaviorCmd) measureAll(ctx context.Context, dir string) (results []report.HabitResult, err error) {
	for _, name := range c.Behavior {
		h := c.behaviorNamed(name)
		kinds, err := c.subjects(ctx, h)
		if err != nil {
			return results, err
		}
		for _, k := range kinds {
			fmt.Fprintf(os.Stderr, "%s: %s\n", name, k.Name)
			r, err := c.measure(ctx, h, k, dir)
			if err != nil {
				return results, fmt.Errorf("%s, %s: %w", name, k.Name, err)
			}
			results = append(results, r)
		}
	}
	return results, nil
}

// behaviorNamed returns the next hop's behavior for a scenario: scan, connections, rate or greylist. It includes the
// Postfix settings that suit the scenario and, if the next hop imposes one, the minimum time to deliver all messages.
func (c *hopBehaviorCmd) behaviorNamed(name string) hopBehavior {
	h := hopBehavior{
		name:     name,
		mode:     sink.Mode{RoundTrip: sink.Duration(hopRoundTrip), Delay: sink.Duration(limitedHopDelay)},
		messages: cmp.Or(c.Messages, 600),
		tuning:   []string{"minimal_backoff_time=10s", "queue_run_delay=5s"},
	}
	switch name {
	case "scan":
		h.description = fmt.Sprintf("scans each message for %d ms", c.Scan.Milliseconds())
		h.mode.Delay = sink.Duration(c.Scan)
		h.messages = cmp.Or(c.Messages, 2000)
		h.tuning = []string{"smtp_destination_concurrency_limit=60"}
	case "connections":
		h.description = fmt.Sprintf("allows %d connections", c.Connections)
		h.mode.MaxConnections = c.Connections
		// A pipelined transaction takes one round trip for the envelope and one for the content.
		h.limit = time.Duration(h.messages) * (2*hopRoundTrip + limitedHopDelay) / time.Duration(c.Connections)
		h.tuning = append(h.tuning, fmt.Sprint("smtp_destination_concurrency_limit=", c.Connections))
	case "rate":
		h.description = c.describeRate()
		h.mode.Rate = sink.Rate{Messages: c.Rate, Per: sink.Duration(c.Period), Window: c.Window}
		h.limit = h.mode.Rate.MinDuration(h.messages)
		h.tuning = append(h.tuning, "smtp_destination_concurrency_limit=1")
	case "greylist":
		h.description = fmt.Sprintf("greylists each recipient for %g s", c.Greylist.Seconds())
		h.mode.Delay = 0
		h.mode.Greylist = sink.Duration(c.Greylist)
		h.messages = cmp.Or(c.Messages, 50)
		h.limit = c.Greylist
		h.tuning = []string{"minimal_backoff_time=30s", "queue_run_delay=10s"}
	}
	return h
}

// describeRate describes the next hop's rate limit. It names the window only if that is not the default.
func (c *hopBehaviorCmd) describeRate() string {
	text := fmt.Sprintf("allows %d messages per second", c.Rate)
	if c.Period != time.Second {
		text = fmt.Sprintf("allows %d messages in %g s", c.Rate, c.Period.Seconds())
	}
	if c.Window != sink.Sliding {
		text += fmt.Sprintf(" (%s)", c.Window)
	}
	return text
}

// subjects returns the relays to compare for a behavior.
func (c *hopBehaviorCmd) subjects(ctx context.Context, h hopBehavior) ([]harness.SubjectKind, error) {
	kinds := c.kinds()
	if c.OldBinary != "" {
		for _, n := range c.Nodes {
			o := c.options(n)
			o.Binary = c.OldBinary
			kinds = append(kinds, harness.QuorumtaKind(fmt.Sprintf("older-%d", n), o))
		}
	}
	if c.NoPostfix {
		return kinds, nil
	}
	installRoot, err := throughput.InstallDir(c.InstallDir)
	if err != nil {
		return nil, err
	}
	plain, err := throughput.InstallDefaultPostfix(ctx, installRoot)
	if err != nil {
		return nil, err
	}
	tuned, err := throughput.InstallDefaultPostfix(ctx, installRoot, h.tuning...)
	tuned.Name = report.TunedPostfixSubject
	return append(kinds, plain, tuned), err
}

// measure starts a server of kind k and a next hop with the behavior h, sends a burst of mail through the server, and
// returns how long its delivery took.
func (c *hopBehaviorCmd) measure(ctx context.Context, h hopBehavior, k harness.SubjectKind, dir string) (r report.HabitResult, err error) {
	hop, err := throughput.NewHop(h.mode)
	if err != nil {
		return r, err
	}
	defer hop.Close()
	subject, remove, err := k.Create(dir, hop.Address())
	if err != nil {
		return r, err
	}
	defer remove()
	defer func() { err = errors.Join(err, subject.Stop()) }()
	if err := subject.Start(ctx); err != nil {
		return r, err
	}
	o := load.Options{Targets: subject.Addresses(), Sessions: 10, Count: int64(h.messages), Duration: c.Timeout, ConnectTimeout: 10 * time.Second}
	if h.mode.Greylist > 0 { // each message needs a recipient of its own
		for n := range h.messages {
			o.Domains = append(o.Domains, fmt.Sprintf("d%d.example", n))
		}
	}
	if !c.Spread {
		o.Targets = o.Targets[:1]
	}
	l, err := load.New(o)
	if err != nil {
		return r, err
	}
	startedAt := time.Now()
	if sent := l.Run(ctx); sent.Acknowledged != o.Count {
		return r, fmt.Errorf("%d of %d messages were accepted: %v", sent.Acknowledged, o.Count, sent.Rejections)
	}
	_, arrived := hop.Wait(ctx, 0, o.Count, c.Timeout, c.Timeout-time.Since(startedAt))
	stats := hop.Stats()
	return report.HabitResult{
		Habit: h.name, Description: h.description, Subject: k.Name, Messages: o.Count, Arrived: arrived, Seconds: time.Since(startedAt).Seconds(),
		LimitSeconds: h.limit.Seconds(), Refusals: stats.Deferred, Connections: stats.Connections,
	}, ctx.Err()
}

// printBehaviorResults writes the results as a table. A run that was stopped is not compared with the limit.
func printBehaviorResults(w io.Writer, results []report.HabitResult) error {
	t := tabwriter.NewWriter(w, 0, 8, 2, ' ', 0)
	fmt.Fprintln(t, "next hop\tsubject\tarrived\tseconds\tlimit\tover limit\trefusals\tconnections")
	for _, r := range results {
		seconds := fmt.Sprintf("%.1f", r.Seconds)
		limit := "-"
		over := "-"
		if r.LimitSeconds > 0 {
			limit = fmt.Sprintf("%.1f", r.LimitSeconds)
			over = fmt.Sprintf("%.0f%%", 100*(r.Seconds/r.LimitSeconds-1))
		}
		if r.Arrived < r.Messages {
			seconds = "over " + seconds
			over = "unknown"
		}
		fmt.Fprintf(t, "%s\t%s\t%d of %d\t%s\t%s\t%s\t%d\t%d\n",
			r.Description, r.Subject, r.Arrived, r.Messages, seconds, limit, over, r.Refusals, r.Connections)
	}
	return t.Flush()
}
