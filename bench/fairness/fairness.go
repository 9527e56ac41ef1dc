// Package fairness measures whether some mail starves other mail, and whether cluster-wide limits hold.
//
// The fairness scenarios are a dead and a slow destination among many healthy ones, a bulk mailing alongside single
// messages, and two applications at one slow destination.
package fairness

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"text/tabwriter"
	"time"

	"quorumta/bench/harness"
	"quorumta/bench/load"
	"quorumta/bench/sink"
)

// Command implements "bench fairness". The scenario "destinations" requires root, because its MX records point to
// port 25 on loopback addresses.
type Command struct {
	Binary            string        `help:"The quorumta binary (build it with go build -o quorumta ./cmd/quorumta)." required:"" type:"existingfile"`
	Nodes             int           `help:"Number of nodes." default:"3"`
	Sites             int           `help:"Number of healthy destinations." default:"1000"`
	Messages          int64         `help:"Messages for the healthy destinations in each round." default:"60000"`
	UnhealthyMessages int64         `help:"Messages for each of the dead destination and the slow destination." default:"5000" name:"beside"`
	SlowDelay         time.Duration `help:"Time that the slow destination takes per message." default:"5s" name:"slow"`
	MailingRecipients int           `help:"Number of recipients of the bulk mailing, all at one destination." default:"100000" name:"mailing"`
	SingleMessages    int64         `help:"Number of single messages sent to other destinations during the mailing, at ten per second." default:"200" name:"singles"`
	Sessions          int           `help:"Number of SMTP sessions." default:"100"`
	Address           string        `help:"First of three IP addresses on which port 25 is used." default:"127.77.0.1"`

	Scenario         string `help:"What to measure: dead and slow destinations and a mailing, or two applications at one slow destination." enum:"destinations,applications" default:"destinations"`
	ApplicationFlags `embed:"" group:"Scenario applications"`
}

// StarvationReport holds the results.
type StarvationReport struct {
	// BaselineRate and RateWithUnhealthy are the messages per second to healthy destinations, without and with mail for the dead
	// and slow ones.
	BaselineRate, RateWithUnhealthy float64
	// BaselineDelay and DelayWithMailing are the longest times from 250 to delivery of a single message, without and with the
	// mailing. Mailed counts the mailing's recipients that had been delivered when the last single message
	// arrived.
	BaselineDelay, DelayWithMailing time.Duration
	Mailed                          int64
}

// The acceptable loss of throughput, and the acceptable extra delay of a single message.
const (
	maxThroughputLoss = 0.1
	maxExtraDelay     = time.Second
)

// OK reports whether throughput loss and extra delay are both within their limits.
func (r StarvationReport) OK() bool {
	return r.RateWithUnhealthy >= r.BaselineRate*(1-maxThroughputLoss) && r.DelayWithMailing <= r.BaselineDelay+maxExtraDelay
}

// Print writes a table and the verdict.
func (r StarvationReport) Print(w io.Writer) error {
	t := tabwriter.NewWriter(w, 0, 8, 2, ' ', 0)
	fmt.Fprintln(t, "HEALTHY DESTINATIONS\tBASELINE\tWITH A DEAD AND A SLOW ONE\tSLOWDOWN")
	fmt.Fprintf(t, "messages per second\t%.0f\t%.0f\t%.1f %%\n\n", r.BaselineRate, r.RateWithUnhealthy, 100*(1-r.RateWithUnhealthy/r.BaselineRate))
	fmt.Fprintln(t, "SINGLE MESSAGES\tBASELINE\tDURING A MAILING\tMAILING DELIVERED")
	fmt.Fprintf(t, "longest delay\t%v\t%v\t%d\n", r.BaselineDelay.Round(time.Millisecond), r.DelayWithMailing.Round(time.Millisecond), r.Mailed)
	fmt.Fprintf(t, "\nslowdown below %.0f %%, and no message delayed by more than %v: %v\n", 100*maxThroughputLoss, maxExtraDelay, r.OK())
	return t.Flush()
}

// Run measures, prints the report, and fails if mail was starved.
func (c *Command) Run(ctx context.Context) error {
	if c.Scenario == "applications" {
		return c.runApplications(ctx)
	}
	r, err := c.measure(ctx)
	if err != nil {
		return err
	}
	if err := r.Print(os.Stdout); err != nil {
		return err
	}
	if !r.OK() {
		return errors.New("mail for one destination delayed mail for others")
	}
	return nil
}

// zone is the DNS zone of the destinations.
const zone = "fair.example"

// measure starts a cluster and the sinks, and runs both scenarios.
func (c *Command) measure(ctx context.Context) (r StarvationReport, err error) {
	dir, err := os.MkdirTemp("", "fairness-")
	if err != nil {
		return r, err
	}
	defer func() { _ = os.RemoveAll(dir) }()
	slow, err := sink.Listen(sink.Options{Listen: c.address(2), Mode: sink.Mode{Delay: sink.Duration(c.SlowDelay)}})
	if err != nil {
		return r, err
	}
	sinkCtx, stop := context.WithCancel(ctx)
	var sinks sync.WaitGroup
	defer sinks.Wait()
	defer stop()
	sinks.Go(func() { _ = slow.Run(sinkCtx) })
	file := filepath.Join(dir, "zone")
	if err := os.WriteFile(file, c.zoneFile(), 0o600); err != nil {
		return r, err
	}
	t, err := harness.StartTrial(ctx, harness.TrialOptions{
		Binary: c.Binary, Dir: dir, Nodes: c.Nodes, Trust: harness.LoopbackNetwork, SinkListen: c.address(0),
		Edit: func(_ string, config []byte) []byte {
			config = fmt.Appendf(config, "\ndns: {servers: [127.0.0.1], zones: {%s: {file: %s}}}\n", zone, file)
			return harness.PrependRouter(config, `{name: sites, if: 'rcpt.domain.endsWith(".`+zone+`")', mx: {}}`)
		},
	})
	if err != nil {
		return r, err
	}
	defer t.Close()
	return r, errors.Join(c.measureWithUnhealthy(ctx, t, &r), c.measureWithMailing(ctx, t, &r))
}

// address returns the nth address after --address, with port 25.
func (c *Command) address(n int) string {
	network, host, _ := strings.CutLast(c.Address, ".")
	var last int
	_, _ = fmt.Sscan(host, &last)
	return fmt.Sprintf("%s.%d:25", network, last+n)
}

// host returns the nth address without its port.
func (c *Command) host(n int) string { return strings.TrimSuffix(c.address(n), ":25") }

// zoneFile returns the DNS zone. Each healthy destination has its own MX name, and all resolve to the sink.
// Nothing listens at the dead destination's address.
func (c *Command) zoneFile() []byte {
	b := []byte("$ORIGIN " + zone + ".\n$TTL 3600\n@ IN SOA ns hostmaster 1 3600 600 86400 60\n@ IN NS ns\nns IN A " + c.host(0) + "\n")
	add := func(name string, address int) {
		b = fmt.Appendf(b, "%s IN MX 10 mx-%s\nmx-%s IN A %s\n", name, name, name, c.host(address))
	}
	for i := range c.Sites {
		add(fmt.Sprint("s", i), 0)
	}
	add("dead", 1)
	add("slow", 2)
	add("mailing", 0)
	return b
}

// healthyDomains returns the domains of the healthy destinations.
func (c *Command) healthyDomains() []string {
	var all []string
	for i := range c.Sites {
		all = append(all, fmt.Sprintf("s%d.%s", i, zone))
	}
	return all
}

// measureWithUnhealthy measures throughput to the healthy destinations, without and with mail for the dead and slow
// ones. It stores both rates in r.
func (c *Command) measureWithUnhealthy(ctx context.Context, t *harness.Trial, r *StarvationReport) (err error) {
	// Warm the DNS cache.
	_, err = c.measureRate(ctx, t, c.Messages/10)
	if err != nil {
		return err
	}
	r.BaselineRate, err = c.measureRate(ctx, t, c.Messages)
	if err != nil {
		return err
	}
	unhealthyLoad := load.Options{Sessions: c.Sessions, Count: 2 * c.UnhealthyMessages, Size: 2000, Domains: []string{"dead." + zone, "slow." + zone}}
	_, err = t.Load(ctx, unhealthyLoad)
	if err != nil {
		return err
	}
	r.RateWithUnhealthy, err = c.measureRate(ctx, t, c.Messages)
	return err
}

// measureRate sends count messages to healthy destinations and returns messages per second, from first submission to
// last delivery.
func (c *Command) measureRate(ctx context.Context, t *harness.Trial, count int64) (float64, error) {
	before := t.Sink.Stats().Messages
	start := time.Now()
	if _, err := t.Load(ctx, load.Options{Sessions: c.Sessions, Count: count, Size: 2000, Domains: c.healthyDomains()}); err != nil {
		return 0, err
	}
	waiting, cancel := context.WithTimeout(ctx, 10*time.Minute)
	defer cancel()
	err := harness.WaitFor(waiting, "delivery of all mail for healthy destinations", 20*time.Millisecond, func() (bool, error) {
		return t.Sink.Stats().Messages >= before+count, nil
	})
	return float64(count) / time.Since(start).Seconds(), err
}

// measureWithMailing measures the delay of single messages, without and with a bulk mailing. It stores the results in
// r.
func (c *Command) measureWithMailing(ctx context.Context, t *harness.Trial, r *StarvationReport) (err error) {
	r.BaselineDelay, err = c.maxSingleDelay(ctx, t)
	if err != nil {
		return err
	}
	const recipientsPerMessage = 500
	before := t.Sink.Stats().Recipients
	mailing := load.Options{
		Sessions: 4, Count: int64(max(1, c.MailingRecipients/recipientsPerMessage)), Recipients: min(recipientsPerMessage, c.MailingRecipients), Size: 5000,
		Domains: []string{"mailing." + zone}, From: "mailing@bench.example",
	}
	_, err = t.Load(ctx, mailing)
	if err != nil {
		return err
	}
	r.DelayWithMailing, err = c.maxSingleDelay(ctx, t)
	r.Mailed = t.Sink.Stats().Recipients - before - c.SingleMessages
	return err
}

// maxSingleDelay sends single messages at 10 per second and returns their longest delivery delay.
func (c *Command) maxSingleDelay(ctx context.Context, t *harness.Trial) (time.Duration, error) {
	var mu sync.Mutex
	sent := map[string]time.Time{}
	l, err := t.NewLoad(load.Options{
		Sessions: 5, Count: c.SingleMessages, Rate: 10, Size: 2000, Domains: c.healthyDomains(), From: "person@bench.example",
		OnRecord: func(r load.Record) {
			mu.Lock()
			defer mu.Unlock()
			if r.Class == load.Acknowledged {
				sent[r.ID] = r.At
			}
		},
	})
	if err != nil {
		return 0, err
	}
	l.Run(ctx)
	var delays []time.Duration
	waiting, cancel := context.WithTimeout(ctx, 5*time.Minute)
	defer cancel()
	err = harness.WaitFor(waiting, "delivery of all single messages", 250*time.Millisecond, func() (bool, error) {
		delays = delays[:0]
		err := t.Sink.Each(func(s sink.Arrival) error {
			if at, ok := sent[s.ID]; ok {
				delays = append(delays, s.First.Sub(at))
			}
			return nil
		})
		return len(delays) >= len(sent), err
	})
	if len(delays) == 0 {
		return 0, errors.Join(err, errors.New("none of the single messages arrived"))
	}
	return max(0, slices.Max(delays)), err
}
