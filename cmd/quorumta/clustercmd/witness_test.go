package clustercmd_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net/smtp"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"quorumta/bench/harness"
	"quorumta/bench/sink"
	"quorumta/internal/testenv"
)

// site is two full nodes, a witness, and the sink that they deliver to.
type site struct {
	*testing.T
	*harness.Cluster
	sink *sink.Sink
	sent int
}

func newSite(t *testing.T) *site {
	binary := testenv.Binary(t)
	receiver, err := sink.Listen(sink.Options{Listen: "127.0.0.1:0"})
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(context.Background())
	ended := make(chan error, 1)
	go func() { ended <- receiver.Run(ctx) }()
	t.Cleanup(func() {
		cancel()
		<-ended
	})
	c, err := harness.NewCluster(t.Context(), harness.ClusterOptions{
		Binary: binary, Dir: filepath.Join(t.TempDir(), "c"), Nodes: 1, Smarthost: receiver.Address(),
	})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(c.Close)
	s := &site{T: t, Cluster: c, sink: receiver}
	s.start(c.Nodes[0])
	for _, flags := range [][]string{nil, {"--witness"}} {
		name := fmt.Sprint("n", len(c.Nodes)+1)
		s.until("the cluster admits "+name, func() error {
			n, err := c.Join(t.Context(), name, "", flags...)
			if err == nil {
				s.start(n)
			}
			return err
		})
	}
	s.awaitPlacement()
	return s
}

func (s *site) start(n *harness.Node) {
	s.Helper()
	ctx, cancel := context.WithTimeout(s.Context(), time.Minute)
	defer cancel()
	if err := n.Start(); err != nil {
		s.Fatal(err)
	}
	if err := n.WaitReady(ctx); err != nil {
		s.Fatal(err)
	}
}

// until repeats try until it succeeds, and fails the test after two minutes.
func (s *site) until(warning string, try func() error) {
	s.Helper()
	testenv.Retry(s.T, 2*time.Minute, harness.QueryInterval, func() error {
		if err := try(); err != nil {
			return fmt.Errorf("%s: %w", warning, err)
		}
		return nil
	})
}

// awaitPlacement waits until both shards have replicas on all three nodes.
func (s *site) awaitPlacement() {
	s.Helper()
	s.until("every shard is on all three", func() error {
		var status harness.ClusterStatus
		if err := s.Query(s.Context(), &status, "cluster", "status"); err != nil {
			return err
		}
		if missing := status.DescribeInstability(3, 3); missing != "" {
			return fmt.Errorf("%s", missing)
		}
		if len(status.Shards) != 2 {
			return fmt.Errorf("%d shards", len(status.Shards))
		}
		return nil
	})
}

// mail submits messages to a node and waits until they are delivered.
func (s *site) mail(to *harness.Node, count, size int) {
	s.Helper()
	text := []byte("Subject: x\r\n\r\n" + strings.Repeat(strings.Repeat("x", 78)+"\r\n", size/80))
	for range count {
		s.until("mail to "+to.Name, func() error { return submit(to.SMTP, text) })
	}
	s.sent += count
	s.until("mail is delivered", func() error {
		if got := int(s.sink.Stats().WithoutID); got < s.sent {
			return fmt.Errorf("%d of %d", got, s.sent)
		}
		return nil
	})
}

func submit(address string, text []byte) error {
	c, err := smtp.Dial(address)
	if err != nil {
		return err
	}
	defer func() { _ = c.Close() }()
	if err := errors.Join(c.Mail("a@example.com"), c.Rcpt("b@example.com")); err != nil {
		return err
	}
	w, err := c.Data()
	if err != nil {
		return err
	}
	if _, err := w.Write(text); err != nil {
		return err
	}
	return w.Close()
}

// diskUsage returns the size in bytes of a node's data, excluding ballast files.
func diskUsage(t *testing.T, n *harness.Node) (total int64) {
	t.Helper()
	err := filepath.WalkDir(filepath.Join(filepath.Dir(n.Config), "data"), func(_ string, d fs.DirEntry, err error) error {
		if err != nil || d.IsDir() || strings.HasPrefix(d.Name(), "ballast") {
			return nil // the file may have been removed
		}
		if info, err := d.Info(); err == nil {
			total += info.Size()
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	return total
}

// With a witness, mail flows while either full node is dead. The witness stores little of the mail.
func TestTwoNodesAndAWitness(t *testing.T) {
	s := newSite(t)
	first, second, witness := s.Nodes[0], s.Nodes[1], s.Nodes[2]
	s.mail(first, 50, 1_000_000)
	s.mail(second, 50, 1_000_000)
	s.until("the witness's data are small", func() error {
		if has := diskUsage(t, witness); has > 80<<20 {
			return fmt.Errorf("%d MB, and a node that has mail %d MB", has>>20, diskUsage(t, first)>>20)
		}
		return nil
	})
	now, peak, err := witness.Memory()
	t.Logf("the witness has %d MB of disk and %d of memory, %d at its peak (%v); another node has %d MB of disk",
		diskUsage(t, witness)>>20, now>>20, peak>>20, err, diskUsage(t, first)>>20)
	text, err := first.Command(t.Context(), "cluster", "status")
	if err != nil || !bytes.Contains(text, []byte("witness")) {
		t.Errorf("the status does not name the witness: %s, %v", text, err)
	}
	for _, pair := range [][2]*harness.Node{{first, second}, {second, first}} {
		pair[0].Kill()
		s.mail(pair[1], 20, 10_000)
		s.start(pair[0])
		s.awaitPlacement()
	}
}
