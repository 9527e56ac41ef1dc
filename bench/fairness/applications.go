package fairness

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync"
	"text/tabwriter"
	"time"

	"quorumta/bench/harness"
	"quorumta/bench/load"
	"quorumta/bench/sink"
)

// ApplicationFlags holds the flags of the scenario in which two applications share a slow destination.
type ApplicationFlags struct {
	Backlog     int64         `help:"Messages that the first application keeps queued." default:"100000"`
	Connections string        `help:"Comma-separated connection limits of the shared destination. The failover and Postfix use the last." default:"1,2,20"`
	Delay       time.Duration `help:"Time that the shared destination takes per message." default:"100ms"`
	Duration    time.Duration `help:"Length of each measurement." default:"60s"`
	Postfix     bool          `help:"Also measure Postfix, which requires root and Debian." default:"true" negatable:""`
	InstallDir  string        `help:"Directory in which Postfix is installed and kept; must not be under /usr, /etc, /var or /run." type:"path" name:"rooms"`
}

// limits returns the connection limits. One that is not a number is 0.
func (a ApplicationFlags) limits() (all []int) {
	for text := range strings.SplitSeq(a.Connections, ",") {
		n, _ := strconv.Atoi(text)
		all = append(all, n)
	}
	return all
}

// The targets: the second application's p99 delay, and how busy the destination must be.
const (
	maxSharedDelay = time.Second
	minUtilization = 0.95
)

// The applications have no name or priority, and use the same sender. Only their client addresses differ.
const (
	bulkClient   = "127.0.0.2"
	singleClient = "127.0.0.3"
)

// lateGrace is how long after a measurement the second application's mail may still arrive.
const lateGrace = 3 * time.Second

// sharingResult is the result of one measurement.
type sharingResult struct {
	name        string
	connections int
	// sent counts the second application's acknowledged messages. delays lists the times from the 250 to the end of
	// delivery, in ascending order, for those that were delivered.
	sent   int
	delays []time.Duration
	// utilization is the fraction of the allowed connection time that was spent in transactions.
	utilization float64
	// isReference marks a measurement to which the targets do not apply.
	isReference bool
}

// percentile returns a percentile of the delays, or false if that message was not delivered.
func (s sharingResult) percentile(p int) (time.Duration, bool) {
	rank := (s.sent*p + 99) / 100
	if rank == 0 || rank > len(s.delays) {
		return 0, false
	}
	return s.delays[rank-1], true
}

// meetsTargets reports whether the second application was served promptly and the destination kept busy.
func (s sharingResult) meetsTargets() bool {
	p99, delivered := s.percentile(99)
	return delivered && p99 <= maxSharedDelay && s.utilization >= minUtilization
}

// printSharing writes a table of the measurements.
func printSharing(w io.Writer, all []sharingResult) error {
	t := tabwriter.NewWriter(w, 0, 8, 2, ' ', 0)
	fmt.Fprintln(t, "SECOND APPLICATION\tCONNECTIONS\tDELIVERED\tP50\tP99\tDESTINATION BUSY\tTARGETS MET")
	for _, s := range all {
		fmt.Fprintf(t, "%s\t%d\t%d of %d\t", s.name, s.connections, len(s.delays), s.sent)
		for _, p := range []int{50, 99} {
			if delay, delivered := s.percentile(p); delivered {
				fmt.Fprintf(t, "%v\t", delay.Round(time.Millisecond))
			} else {
				fmt.Fprint(t, "still queued\t")
			}
		}
		fmt.Fprintf(t, "%.1f %%\t%v\n", 100*s.utilization, s.meetsTargets())
	}
	fmt.Fprintf(t, "\ntargets: p99 within %v, and the destination at least %.0f %% busy\n", maxSharedDelay, 100*minUtilization)
	return t.Flush()
}

// runApplications measures and prints the scenario, and fails if the cluster misses a target.
func (c *Command) runApplications(ctx context.Context) error {
	if slices.Min(c.limits()) < 1 || c.Backlog < 1 || c.Duration < time.Second {
		return errors.New("--connections and --backlog must be at least 1, and --duration at least 1s")
	}
	all, err := c.measureCluster(ctx)
	if err == nil && c.Postfix {
		var s sharingResult
		s, err = c.measurePostfix(ctx)
		if err == nil {
			all = append(all, s)
		}
	}
	if slices.ContainsFunc(all, func(s sharingResult) bool { return !s.isReference && !s.meetsTargets() }) {
		err = errors.Join(err, errors.New("a measurement of two applications missed its targets"))
	}
	return errors.Join(printSharing(os.Stdout, all), err)
}

// sharedRelay is a relay under test, with its slow destination.
type sharedRelay struct {
	*ApplicationFlags
	targets []string
	sink    *sink.Sink
	// accepted counts the acknowledged messages of both applications.
	accepted int64
}

// clientAt returns a dial function that connects from a loopback address.
func clientAt(ip string) func(context.Context, string) (net.Conn, error) {
	d := net.Dialer{LocalAddr: &net.TCPAddr{IP: net.ParseIP(ip)}}
	return func(ctx context.Context, address string) (net.Conn, error) { return d.DialContext(ctx, "tcp", address) }
}

// send runs a load and returns the time at which each message was acknowledged.
func (r *sharedRelay) send(ctx context.Context, o load.Options) (map[string]time.Time, error) {
	acknowledged := map[string]time.Time{}
	o.Targets = r.targets
	o.Size = 1000
	o.OnRecord = func(x load.Record) {
		if x.Class == load.Acknowledged {
			acknowledged[x.ID] = x.At
		}
	}
	l, err := load.New(o)
	if err == nil {
		l.Run(ctx)
	}
	return acknowledged, err
}

// fill submits the first application's mail until the backlog has its full size. It fails if the relay accepts less
// than 99% of the missing messages.
func (r *sharedRelay) fill(ctx context.Context) error {
	missing := r.Backlog - (r.accepted - r.sink.Stats().Recipients)
	if missing <= 0 {
		return nil
	}
	sent, err := r.send(ctx, load.Options{Sessions: int(min(missing, 150)), Count: missing, Dial: clientAt(bulkClient)})
	r.accepted += int64(len(sent))
	if err == nil && int64(len(sent)) < missing*99/100 {
		err = fmt.Errorf("the relay accepted only %d of %d messages for the backlog", len(sent), missing)
	}
	return err
}

// measure sends the second application's mail, one message a second through each node, while the first application
// refills its backlog as fast as the destination can accept mail. It returns the delays of the second application's
// messages and the utilization of the destination.
func (r *sharedRelay) measure(ctx context.Context, name string, connections int) (sharingResult, error) {
	var bulk map[string]time.Time
	var bulkErr error
	var loads sync.WaitGroup
	busyBefore := r.sink.Stats().Busy
	start := time.Now()
	nodes := len(r.targets)
	loads.Go(func() {
		rate := float64(connections) / r.Delay.Seconds()
		bulk, bulkErr = r.send(ctx, load.Options{Sessions: 4 * nodes, Rate: rate, Duration: r.Duration, Dial: clientAt(bulkClient)})
	})
	sent, err := r.send(ctx, load.Options{Sessions: nodes, Rate: float64(nodes), Duration: r.Duration, Dial: clientAt(singleClient)})
	s := sharingResult{name: name, connections: connections, sent: len(sent)}
	s.utilization = time.Duration(r.sink.Stats().Busy-busyBefore).Seconds() / time.Since(start).Seconds() / float64(connections)
	loads.Wait()
	r.accepted += int64(len(bulk) + len(sent))
	grace, cancel := context.WithTimeout(ctx, lateGrace)
	defer cancel()
	_ = harness.WaitFor(grace, "the second application's mail", 250*time.Millisecond, func() (bool, error) { // the rest counts as still queued
		s.delays = s.delays[:0]
		err := r.sink.Each(func(x sink.Arrival) error {
			if at, ok := sent[x.ID]; ok {
				s.delays = append(s.delays, max(0, x.First.Sub(at)))
			}
			return nil
		})
		return len(s.delays) == len(sent), err
	})
	slices.Sort(s.delays)
	return s, errors.Join(err, bulkErr, ctx.Err())
}
