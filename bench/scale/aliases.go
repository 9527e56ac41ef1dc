package scale

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"time"

	"quorumta/bench/harness"
	"quorumta/bench/load"
	"quorumta/bench/sink"
)

// aliasReloadScenario repeatedly rewrites a large alias file and sends SIGHUP. It measures the longest time
// until mail is routed by the new file.
func aliasReloadScenario(lines, reloads int) scenario {
	return scenario{
		name: "aliases in a reloaded file", size: lines,
		prepare: func(b *largeTestbed, config []byte) ([]byte, error) {
			router := fmt.Sprintf("{name: aliases, if: rcpt.domain == %q, redirect: {files: [%q]}}", backgroundDomain, b.aliasFile())
			return harness.PrependRouter(config, router), b.writeAliases(lines, 0)
		},
		settle: func(ctx context.Context, b *largeTestbed) error {
			if err := b.send(ctx, load.Options{Sessions: 1, Count: 1, Size: 2000, Domains: []string{backgroundDomain}}); err != nil {
				return err
			}
			return b.waitForRecipient(ctx, aliasTarget(0))
		},
		run: func(ctx context.Context, b *largeTestbed) (longest time.Duration, err error) {
			for round := range reloads {
				if err := b.writeAliases(lines, round+1); err != nil {
					return longest, err
				}
				start := time.Now()
				if err := b.Cluster.Nodes[0].Signal(syscall.SIGHUP); err != nil {
					return longest, err
				}
				if err := b.waitForRecipient(ctx, aliasTarget(round+1)); err != nil {
					return longest, err
				}
				longest = max(longest, time.Since(start))
			}
			return longest, nil
		},
	}
}

// aliasFile returns the path of the alias file.
func (tb *largeTestbed) aliasFile() string { return filepath.Join(tb.dir, "aliases") }

// aliasTarget returns the address to which the given round's alias file redirects the background mail.
func aliasTarget(round int) string { return fmt.Sprintf("reader%d@%s", round, backgroundDomain) }

// writeAliases atomically replaces the alias file. Every line differs from earlier rounds.
func (tb *largeTestbed) writeAliases(lines, round int) error {
	next := tb.aliasFile() + ".next"
	f, err := os.Create(next)
	if err != nil {
		return err
	}
	w := bufio.NewWriter(f)
	fmt.Fprintf(w, "r0: %s\n", aliasTarget(round)) // r0 is the recipient of the load
	for i := 1; i < lines; i++ {
		fmt.Fprintf(w, "person%d: person%d.%d@members.example\n", i, i, round)
	}
	if err := errors.Join(w.Flush(), f.Close()); err != nil {
		return err
	}
	return os.Rename(next, tb.aliasFile())
}

// waitForRecipient waits until a background message has reached recipient.
func (tb *largeTestbed) waitForRecipient(ctx context.Context, recipient string) error {
	return harness.WaitFor(ctx, "mail for "+recipient, 20*time.Millisecond, func() (arrived bool, err error) {
		err = tb.backgroundHop.Each(func(seen sink.Arrival) error {
			arrived = arrived || strings.EqualFold(seen.Recipient, recipient)
			return nil
		})
		return arrived, err
	})
}
