package main

import (
	"bytes"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"regexp"
	"text/tabwriter"
	"time"

	"quorumta/bench/harness"
	"quorumta/bench/load"
)

// memoryCmd implements "bench memory".
type memoryCmd struct {
	Binary          string `help:"The quorumta binary (build it with go build -o quorumta ./cmd/quorumta)." required:"" type:"existingfile"`
	WarmUpBytes     int64  `help:"Bytes of warm-up traffic, in messages of 100 KB." default:"1000000000" name:"warm"`
	Size            int    `help:"Size of the large message in bytes." default:"49000000"`
	IdleConnections int    `help:"Number of idle connections to the first node." default:"2000" name:"idle"`
	TLS             bool   `help:"Use TLS for the idle connections." name:"tls"`
}

// megabyte is decimal, as in all published results.
const megabyte = 1_000_000

// Run starts a three-node cluster and prints how much memory a large message and idle connections use.
func (c *memoryCmd) Run(ctx context.Context) error {
	dir, err := os.MkdirTemp("", "memory-")
	if err != nil {
		return err
	}
	defer func() { _ = os.RemoveAll(dir) }()
	t, err := harness.StartTrial(ctx, harness.TrialOptions{Binary: c.Binary, Dir: dir, Nodes: 3, Trust: harness.LoopbackNetwork, Edit: c.raiseConnectionLimits})
	if err != nil {
		return err
	}
	defer t.Close()
	fmt.Fprintf(os.Stderr, "warming up with %d MB\n", c.WarmUpBytes/megabyte)
	if err := c.send(ctx, t, load.Options{Sessions: 20, Size: 100_000, Count: c.WarmUpBytes / 100_000}); err != nil {
		return err
	}
	peaksAfterWarmUp, err := peakMemory(t)
	if err != nil {
		return err
	}
	fmt.Fprintf(os.Stderr, "one message of %d MB\n", c.Size/megabyte)
	if err := c.send(ctx, t, load.Options{Sessions: 1, Size: c.Size, Count: 1}); err != nil {
		return err
	}
	peaksAfterLarge, err := peakMemory(t)
	if err != nil {
		return err
	}
	fmt.Fprintf(os.Stderr, "%d idle connections\n", c.IdleConnections)
	idle, totalMemory, err := c.measureIdle(ctx, t)
	if err != nil {
		return err
	}
	w := tabwriter.NewWriter(os.Stdout, 0, 8, 2, ' ', tabwriter.AlignRight)
	fmt.Fprintln(w, "node\tpeak after warm-up\tpeak after the large message\tincrease\t")
	for i, n := range t.Cluster.Nodes {
		fmt.Fprintf(w, "%s\t%d MB\t%d MB\t%d MB\t\n",
			n.Name, peaksAfterWarmUp[i]/megabyte, peaksAfterLarge[i]/megabyte, (peaksAfterLarge[i]-peaksAfterWarmUp[i])/megabyte)
	}
	fmt.Fprintf(w, "\n%d idle connections\t%d MB\t\t\t\n", c.IdleConnections, idle/megabyte)
	fmt.Fprintf(w, "the node that holds them\t%d MB\t\t\t\n", totalMemory/megabyte)
	return w.Flush()
}

// send runs a load to completion and waits until all of it is delivered.
func (c *memoryCmd) send(ctx context.Context, t *harness.Trial, o load.Options) error {
	r, err := t.Load(ctx, o)
	if err != nil {
		return err
	}
	if r.Acknowledged != o.Count {
		return fmt.Errorf("%d of %d messages were acknowledged: %v", r.Acknowledged, o.Count, r.Rejections)
	}
	waiting, cancel := context.WithTimeout(ctx, 5*time.Minute)
	defer cancel()
	return t.WaitEmpty(waiting)
}

// peakMemory returns each node's peak memory usage so far.
func peakMemory(t *harness.Trial) ([]int64, error) {
	var peaks []int64
	for _, n := range t.Cluster.Nodes {
		_, peak, err := n.Memory()
		if err != nil {
			return nil, err
		}
		peaks = append(peaks, peak)
	}
	return peaks, nil
}

// raiseConnectionLimits edits a configuration to allow the idle connections plus 100 more.
func (c *memoryCmd) raiseConnectionLimits(_ string, config []byte) []byte {
	limit := fmt.Sprint(c.IdleConnections + 100)
	return connectionLimits.ReplaceAll(config, []byte("${1}"+limit+"${2}"+limit))
}

var connectionLimits = regexp.MustCompile(`(connections: )\d+(, per_client: )\d+`)

// measureIdle opens the idle connections and returns the memory that they added and the node's total.
func (c *memoryCmd) measureIdle(ctx context.Context, t *harness.Trial) (added, totalMemory int64, err error) {
	n := t.Cluster.Nodes[0]
	before, _, err := n.Memory()
	if err != nil {
		return 0, 0, err
	}
	for i := range c.IdleConnections {
		conn, err := c.greet(ctx, n.SMTP)
		if err != nil {
			return 0, 0, fmt.Errorf("connection %d: %w", i+1, err)
		}
		defer func() { _ = conn.Close() }()
	}
	totalMemory, _, err = n.Memory()
	return totalMemory - before, totalMemory, err
}

// greet connects and sends EHLO, and repeats it after STARTTLS if --tls is set.
func (c *memoryCmd) greet(ctx context.Context, address string) (net.Conn, error) {
	var d net.Dialer
	conn, err := d.DialContext(ctx, "tcp", address)
	if err != nil {
		return nil, err
	}
	_ = conn.SetDeadline(time.Now().Add(10 * time.Second))
	err = exchange(conn, "", "220")
	if err == nil {
		err = exchange(conn, "EHLO idle.example\r\n", "250")
	}
	if err == nil && c.TLS {
		err = exchange(conn, "STARTTLS\r\n", "220")
		if err == nil {
			// The node's certificate is self-signed, and its identity is irrelevant here.
			conn = tls.Client(conn, &tls.Config{InsecureSkipVerify: true, MinVersion: tls.VersionTLS13})
			err = exchange(conn, "EHLO idle.example\r\n", "250")
		}
	}
	if err != nil {
		return nil, errors.Join(err, conn.Close())
	}
	return conn, nil
}

// exchange sends a command and checks that the reply starts with want. It assumes that the reply arrives in
// one read.
func exchange(conn net.Conn, command, want string) error {
	if _, err := io.WriteString(conn, command); err != nil {
		return err
	}
	buffer := make([]byte, 1024)
	n, err := conn.Read(buffer)
	if err != nil || !bytes.HasPrefix(buffer[:n], []byte(want)) {
		return errors.Join(fmt.Errorf("%q was answered with %q", command, buffer[:n]), err)
	}
	return nil
}
