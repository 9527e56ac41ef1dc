package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"time"

	"quorumta/bench/faults"
	"quorumta/bench/harness"
	"quorumta/bench/inject"
	"quorumta/bench/throughput"
)

// relayCmd implements "bench relay".
type relayCmd struct {
	clusterFlags
	gridFlags
	Baseline    bool          `help:"Also measure a minimal relay with the same durability (three synced logs and nothing else), and show the results relative to it." name:"floor"`
	Encryption  bool          `help:"Also measure each cluster with encryption at rest, and show its cost and the traffic between the nodes."`
	OtherBinary string        `help:"Also measure this other quorumta binary, and show the results relative to it." type:"existingfile" placeholder:"BINARY" name:"against"`
	ZoneDelay   time.Duration `help:"Put each node in its own zone, with this one-way latency between the zones. Requires root."`
}

// encryptedSuffix ends the name of a subject that has encryption turned on.
const encryptedSuffix = "-encrypted"

// Run measures clusters end to end.
func (c *relayCmd) Run(ctx context.Context) error {
	p := c.plan()
	newKind := harness.QuorumtaKind
	if c.ZoneDelay > 0 {
		if len(c.Nodes) != 1 || c.Baseline {
			return errors.New("--zone-delay requires one cluster size, and cannot be combined with --floor")
		}
		setup, err := faults.NewWAN(ctx, c.Nodes[0])
		if err != nil {
			return err
		}
		defer func() { _ = setup.Close() }() // the next run removes what is left
		p.Hop.Listen = setup.HopAddress()
		newKind = func(name string, o harness.QuorumtaOptions) harness.SubjectKind {
			o = withSetting(o, func(node string) string { return "cluster.zone: zone-" + node })
			return setup.Kind(name, inject.LinkShape{Delay: c.ZoneDelay, Ordered: true}, o)
		}
	}
	keyFile, remove, err := c.newKeyFile(ctx)
	if err != nil {
		return err
	}
	defer remove()
	var bases []string
	for _, n := range c.Nodes {
		name := fmt.Sprintf("quorumta-%d", n)
		o := c.options(n)
		p.Kinds = append(p.Kinds, newKind(name, o))
		if c.Encryption {
			encrypted := withSetting(o, func(string) string { return "encryption: {key_file: " + strconv.Quote(keyFile) + "}" })
			p.Kinds = append(p.Kinds, newKind(name+encryptedSuffix, encrypted))
		}
		o.Binary = c.OtherBinary
		if c.OtherBinary != "" {
			bases = append(bases, fmt.Sprintf("other-%d", n))
			p.Kinds = append(p.Kinds, newKind(bases[len(bases)-1], o))
		}
	}
	if c.Baseline {
		p.Kinds = append(p.Kinds, throughput.BaselineKind(false))
		bases = append(bases, "floor")
	}
	return c.compareWithTable(ctx, func(r throughput.Report) error {
		if err := throughput.PrintMedians(os.Stdout, r.Medians, bases...); err != nil || !c.Encryption {
			return err
		}
		return printEncryptionCost(r.Medians)
	}, p)
}

// newKeyFile generates the key file for --encryption. remove deletes it.
func (c *relayCmd) newKeyFile(ctx context.Context) (path string, remove func(), err error) {
	if !c.Encryption {
		return "", func() {}, nil
	}
	dir, remove, err := makeWorkDir(c.Dir)
	if err != nil {
		return "", nil, err
	}
	path = filepath.Join(dir, "encryption.keys")
	if out, err := exec.CommandContext(ctx, c.Binary, "encryption", "new-key", path).CombinedOutput(); err != nil {
		remove()
		return "", nil, fmt.Errorf("generate an encryption key: %w: %s", err, out)
	}
	return path, remove, nil
}

// withSetting returns o with one more setting for each node, in the syntax of harness.AddSettings.
func withSetting(o harness.QuorumtaOptions, setting func(node string) string) harness.QuorumtaOptions {
	edit := o.Edit
	o.Edit = func(node string, config []byte) []byte {
		if edit != nil {
			config = edit(node, config)
		}
		return harness.AddSettings(config, setting(node))
	}
	return o
}

// printEncryptionCost compares each encrypted cluster with the plaintext cluster that is otherwise the same. It fails
// if there is no such pair.
func printEncryptionCost(medians []throughput.Result) error {
	err := errors.New("the cost of encryption is unknown, because no cluster was measured both with and without it")
	for _, plaintext := range medians {
		i := slices.IndexFunc(medians, func(r throughput.Result) bool {
			return r.Workload == plaintext.Workload && r.Subject == plaintext.Subject+encryptedSuffix
		})
		if i < 0 {
			continue
		}
		encrypted := medians[i]
		_, err = fmt.Printf("%s, %s: encryption changes throughput by %+.1f%% and CPU time by %+.1f%%; nodes send each other %.2f bytes per byte of mail, and %.2f without it\n",
			plaintext.Workload, plaintext.Subject, 100*(encrypted.RelayRate/plaintext.RelayRate-1),
			100*(encrypted.CPU()/plaintext.CPU()-1), encrypted.Sent, plaintext.Sent)
	}
	return err
}
