package scale

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"math"
	"math/rand/v2"
	"net/textproto"
	"os"
	"path/filepath"
	"slices"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"quorumta/bench/harness"
	"quorumta/bench/load"
)

// RejectionsCommand implements "bench refusals".
type RejectionsCommand struct {
	Binary   string        `help:"The quorumta binary (build it with go build -o quorumta ./cmd/quorumta)." required:"" type:"existingfile"`
	Nodes    int           `help:"Number of nodes." default:"3"`
	Count    int64         `help:"Number of rejections, each for a different sender." default:"1000000"`
	Rounds   int           `help:"Number of relay rounds. Each runs once without rejections and once with that number of rejections per hour." default:"80"`
	Duration time.Duration `help:"Duration of each half of a round." default:"1500ms" name:"for"`
}

// Limits on the disk usage of the rejections, the loss of relay throughput, and the search time.
const (
	maxRejectionLogBytes = 100_000_000
	maxRateLoss          = 0.03
	maxSearchTime        = time.Second
)

// Run floods a new cluster with rejected recipients, and prints their disk usage, CPU time, search time and effect on
// the relay rate. It fails if a limit is exceeded.
func (c *RejectionsCommand) Run(ctx context.Context) error {
	dir, err := os.MkdirTemp("", "refusals-")
	if err != nil {
		return err
	}
	defer func() { _ = os.RemoveAll(dir) }()
	t, err := harness.StartTrial(ctx, harness.TrialOptions{
		Binary: c.Binary, Dir: dir, Nodes: c.Nodes, Trust: harness.LoopbackNetwork, Edit: func(_ string, config []byte) []byte {
			return bytes.Replace(config, []byte("\n  rcpt:"), []byte("\n  rcpt:\n    - {name: unknown, if: 'rcpt.domain == \"us.example\"', do: reject}\n#"), 1)
		},
	})
	if err != nil {
		return err
	}
	defer t.Close()
	// This single rejection is the one that timeSearch looks for.
	if err := sendRejected(ctx, t.Cluster.Nodes[0].SMTP, func() (string, bool) { return "ann@partner.example", false }); err != nil {
		return err
	}
	before := trialCPU(t)
	if err := floodRejections(ctx, t, c.Count, 0); err != nil {
		return err
	}
	cpuPerRejection := (trialCPU(t) - before) / time.Duration(c.Count)
	searchTime, err := timeSearch(ctx, t)
	if err != nil {
		return err
	}
	logBytes := rejectionLogBytes(t)
	fmt.Printf("%d rejections use %.1f MB on all disks, and %v of CPU time each\nfinding the rejection that preceded them takes %v (median of 5)\n",
		c.Count, float64(logBytes)/1e6, cpuPerRejection, searchTime.Round(time.Millisecond))
	relativeRate, standardError, err := c.measureRelayShare(ctx, t)
	if err != nil {
		return err
	}
	fmt.Printf("with that many rejections per hour, the relay rate is %.1f %% of the baseline (standard error %.1f, %d rounds)\n", 100*relativeRate, 100*standardError, c.Rounds)
	if logBytes > maxRejectionLogBytes || searchTime > maxSearchTime || relativeRate < 1-maxRateLoss {
		return errors.New("the rejections exceeded a cost limit")
	}
	return nil
}

// sendRejected sends recipients that the node rejects, ten per connection. next supplies each sender and
// whether more follow.
func sendRejected(ctx context.Context, node string, next func() (from string, more bool)) error {
	for more := true; more && ctx.Err() == nil; {
		conn, err := textproto.Dial("tcp", node)
		if err != nil {
			return err
		}
		// expect sends a command, unless format is empty, and reads one reply. It does nothing after an error.
		expect := func(code int, format string, args ...any) {
			if err == nil && format != "" {
				err = conn.PrintfLine(format, args...)
			}
			if err == nil {
				_, _, err = conn.ReadResponse(code)
			}
		}
		expect(220, "")
		expect(250, "EHLO %08x.example", rand.Uint32())
		for i := 0; i < 10 && more; i++ {
			var from string
			from, more = next()
			expect(250, "MAIL FROM:<%s>\r\nRCPT TO:<%08x@us.example>\r\nRSET", from, rand.Uint32())
			expect(550, "")
			expect(250, "")
		}
		expect(221, "QUIT")
		if errors.Join(err, conn.Close()) != nil {
			return fmt.Errorf("trigger a rejection at %s: %w", node, err)
		}
	}
	return nil
}

// floodRejections provokes about count rejections across all nodes, one per pause. A pause of 0 means as fast as
// possible.
func floodRejections(ctx context.Context, t *harness.Trial, count int64, pause time.Duration) error {
	var all errgroup.Group
	var done atomic.Int64
	start := time.Now()
	for _, node := range slices.Repeat(t.Cluster.SMTPAddresses(), 2) {
		all.Go(func() error {
			return sendRejected(ctx, node, func() (string, bool) {
				n := done.Add(1)
				time.Sleep(time.Until(start.Add(time.Duration(n) * pause)))
				return fmt.Sprintf("%010x@%08x.example", rand.Uint64()>>24, rand.Uint32()), n < count
			})
		})
	}
	return all.Wait()
}

// timeSearch returns the median duration of five searches for the partner's rejection.
func timeSearch(ctx context.Context, t *harness.Trial) (time.Duration, error) {
	time.Sleep(2 * time.Second) // let the nodes flush the rejections to disk
	var times []time.Duration
	for i := range 5 {
		var found struct {
			Refused struct {
				Refusals []struct{} `json:"Refusals"`
			} `json:"Refused"`
		}
		start := time.Now()
		if err := t.Cluster.Nodes[i%len(t.Cluster.Nodes)].Query(ctx, &found, "search", "partner.example", "is:refused"); err != nil {
			return 0, err
		}
		times = append(times, time.Since(start))
		if len(found.Refused.Refusals) != 1 {
			return 0, errors.New("the search did not find the partner's rejection")
		}
	}
	slices.Sort(times)
	return times[len(times)/2], nil
}

// measureRelayShare returns the fraction of the relay rate that remains during a flood, and its standard
// error. The rate varies by 10% within seconds, so one continuous load is sampled in many short rounds.
func (c *RejectionsCommand) measureRelayShare(ctx context.Context, t *harness.Trial) (share, uncertainty float64, err error) {
	sending, stop := context.WithCancel(ctx)
	sent := make(chan error, 1)
	go func() {
		_, err := t.Load(sending, load.Options{})
		sent <- err
	}()
	time.Sleep(2 * time.Second) // let the load reach a steady state
	var baseline, lost, squares float64
	for round := 0; round < c.Rounds && err == nil; round++ {
		var rates [2]float64 // without and with
		first := rand.IntN(2)
		for _, flooded := range []int{first, 1 - first} {
			var measureErr error
			rates[flooded], measureErr = c.measureRate(ctx, t, flooded == 1)
			err = errors.Join(err, measureErr)
		}
		d := rates[0] - rates[1]
		baseline = baseline + rates[0]
		lost += d
		squares = squares + d*d
	}
	stop()
	n := float64(c.Rounds)
	return 1 - lost/baseline, math.Sqrt((squares-lost*lost/n)*n/max(n-1, 1)) / baseline, errors.Join(err, <-sent)
}

// measureRate returns the messages relayed per second over c.For, with or without a flood.
func (c *RejectionsCommand) measureRate(ctx context.Context, t *harness.Trial, flooded bool) (float64, error) {
	floodCtx, stop := context.WithCancel(ctx)
	var flooding errgroup.Group
	if flooded {
		flooding.Go(func() error { return floodRejections(floodCtx, t, c.Count, time.Hour/time.Duration(c.Count)) })
	}
	start := time.Now()
	before := t.Sink.Stats().Messages
	time.Sleep(c.Duration)
	rate := float64(t.Sink.Stats().Messages-before) / time.Since(start).Seconds()
	stop()
	return rate, errors.Join(flooding.Wait(), ctx.Err())
}

// trialCPU returns the CPU time used by all nodes.
func trialCPU(t *harness.Trial) (all time.Duration) {
	for _, n := range t.Cluster.Nodes {
		used, _ := n.CPU() // a dead node makes the flood fail anyway
		all += used
	}
	return all
}

// rejectionLogBytes returns the size of the recorded rejections and statistics on all nodes.
func rejectionLogBytes(t *harness.Trial) (size int64) {
	for _, n := range t.Cluster.Nodes {
		for _, dir := range []string{"refused", "stats"} {
			_ = filepath.WalkDir(filepath.Join(filepath.Dir(n.Config), "data", dir), func(path string, _ fs.DirEntry, _ error) error {
				if info, err := os.Stat(path); err == nil {
					size += info.Size()
				}
				return nil
			})
		}
	}
	return size
}
