package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"text/tabwriter"
	"time"

	"quorumta/bench/harness"
	"quorumta/bench/load"
	"quorumta/bench/measure"
	"quorumta/bench/sink"
	"quorumta/bench/throughput"
)

// peersCmd implements "bench peers".
type peersCmd struct {
	clusterFlags
	gridFlags

	// These flags belong to "bench peers --all" and "bench peers --disks".
	All           bool   `help:"Run every workload in docs/internals/measurements.md on three nodes and print a verdict. Each workload sets its own sizes and durations. Takes about 40 minutes."`
	Disks         bool   `help:"Compare three nodes with Postfix at 1, 10 and 50 sessions, with each server's disk limited to --writes."`
	Writes        []int  `help:"With --disks: writes per second that a disk allows." default:"3000,500"`
	OldBinary     string `help:"With --all or --disks: another quorumta binary, which runs each workload alternately with --binary." type:"existingfile" name:"older"`
	EarlierReport string `help:"With --all or --disks: the JSON file of an earlier run (see --out) to compare each workload with." type:"existingfile" name:"kept"`

	Peer         []string `help:"Mail server to compare with (default: all). Repeatable." enum:"postfix,chasquid"`
	InstallDir   string   `help:"Directory in which the other servers are installed and kept; must not be under /usr, /etc, /var or /run." type:"path" name:"rooms"`
	RateFraction float64  `help:"Offer every server this fraction (such as 0.7) of the maximum acceptance rate of --of; 0 means as fast as possible." default:"0" name:"share"`
	Reference    string   `help:"Server whose maximum rate --share refers to." default:"postfix" name:"of"`
	NoTrace      bool     `help:"Skip the strace check of the syncs that precede the 250 reply."`
	AcceptOnly   bool     `help:"Make the next hop refuse mail, so that only acceptance is measured." name:"held"`
}

// Run installs the other MTAs, traces their syncs, measures all subjects in turn, and compares them with
// Postfix.
func (c *peersCmd) Run(ctx context.Context) error {
	if c.All && c.Disks {
		return errors.New("--all and --disks are separate runs; choose one")
	}
	if c.Disks && (c.AcceptOnly || c.RateFraction != 0 || c.Rate != 0 || c.Deferred != 0) {
		return errors.New("--disks defines its own workloads and cannot be combined with --held, --share, --rate or --deferred")
	}
	if !c.All && !c.Disks && (c.OldBinary != "" || c.EarlierReport != "") {
		return errors.New("--older and --kept require --all or --disks")
	}
	if c.All && (c.AcceptOnly || c.RateFraction != 0 || c.Rate != 0 || c.Deferred != 0) {
		return errors.New("--all defines its own workloads and cannot be combined with --held, --share, --rate or --deferred")
	}
	if os.Geteuid() != 0 {
		return errors.New("installing the other servers in their sandboxes requires root")
	}
	if err := c.recordProvenance(ctx, c.Binary); err != nil {
		return err
	}
	installRoot, err := throughput.InstallDir(c.InstallDir)
	if err != nil {
		return err
	}
	if c.All {
		return c.runAll(ctx, installRoot)
	}
	if c.Disks {
		return c.runDisks(ctx, installRoot)
	}
	p := c.plan()
	p.HopRefuses = c.AcceptOnly
	p.Share = c.RateFraction
	p.Reference = c.Reference
	p.Kinds = append(append(c.kinds(), throughput.BaselineKind(c.AcceptOnly)), c.install(ctx, installRoot)...)
	if err := c.traceDurability(ctx, p.Kinds); err != nil {
		return err
	}
	return c.compare(ctx, p, "postfix", "floor")
}

// install sets up the selected MTAs and returns those that were installed successfully.
func (c *peersCmd) install(ctx context.Context, installRoot string) (kinds []harness.SubjectKind) {
	if len(c.Peer) == 0 {
		c.Peer = throughput.PeerNames()
	}
	for _, name := range c.Peer {
		fmt.Fprintf(os.Stderr, "installing %s\n", name)
		k, err := throughput.InstallPeer(ctx, installRoot, name)
		if err != nil {
			fmt.Fprintf(os.Stderr, "skipping %s: %v\n", name, err)
			continue
		}
		kinds = append(kinds, k)
	}
	return kinds
}

// traceDurability counts the syncs that each subject performs for one message, prints them, and records them
// in SubjectKind.Durability.
func (c *peersCmd) traceDurability(ctx context.Context, kinds []harness.SubjectKind) error {
	if c.NoTrace {
		return nil
	}
	dir, remove, err := makeWorkDir(c.Dir)
	if err != nil {
		return err
	}
	defer remove()
	w := tabwriter.NewWriter(os.Stdout, 0, 8, 2, ' ', 0)
	fmt.Fprintln(w, "subject\tsyncs before 250\tsyncs until delivered")
	for i := range kinds {
		k := &kinds[i]
		s, err := traceSyncs(ctx, *k, dir)
		if err != nil {
			fmt.Fprintf(w, "%s\tunknown: %v\n", k.Name, err)
			continue
		}
		k.Durability = fmt.Sprintf("%d syncs before 250, %d in all", s.BeforeReply, s.All)
		fmt.Fprintf(w, "%s\t%d\t%d\n", k.Name, s.BeforeReply, s.All)
	}
	fmt.Fprintln(w)
	return errors.Join(w.Flush(), ctx.Err())
}

// traceSyncs counts a subject's syncs for one message, after sending a warm-up message.
func traceSyncs(ctx context.Context, k harness.SubjectKind, dir string) (s measure.Syncs, err error) {
	hop, err := throughput.NewHop(sink.Mode{})
	if err != nil {
		return s, err
	}
	defer hop.Close()
	subject, remove, err := k.Create(dir, hop.Address())
	if err != nil {
		return s, err
	}
	defer remove()
	defer func() { err = errors.Join(err, subject.Stop()) }()
	if err := subject.Start(ctx); err != nil {
		return s, err
	}
	sendOneMessage := func() error {
		before := hop.Stats().Recipients
		l, err := load.New(load.Options{Targets: subject.Addresses(), Sessions: 1, Count: 1, ConnectTimeout: 10 * time.Second})
		if err != nil {
			return err
		}
		if r := l.Run(ctx); r.Acknowledged != 1 {
			return fmt.Errorf("the test message was not accepted: %v", r.Rejections)
		}
		if _, got := hop.Wait(ctx, before, 1, 20*time.Second, 20*time.Second); got != 1 {
			return errors.New("the test message was not delivered")
		}
		settled := time.NewTimer(500 * time.Millisecond) // let the subject record the delivery
		defer settled.Stop()
		select {
		case <-settled.C:
		case <-ctx.Done():
		}
		return nil
	}
	if err := sendOneMessage(); err != nil {
		return s, err
	}
	return measure.TraceSyncs(ctx, subject.Groups(), sendOneMessage)
}
