package scale

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"quorumta/bench/harness"
	"quorumta/bench/load"
	"quorumta/bench/sink"
)

// withFailures returns the mode in which a next hop defers 10% and rejects 10% of consecutively numbered recipients.
func withFailures() sink.Mode { return sink.Mode{BusySuffix: "3", UnknownSuffix: "7"} }

// listScenario sends one message to a mailing list, whose next hop may fail some members. Its time limit is one minute per
// 100,000 members, and at least a second.
func listScenario(members int, failures bool) scenario {
	name := "members of a list"
	if failures {
		name = "members, 10% deferred and 10% rejected"
	}
	return scenario{
		name: name, size: members, timeLimit: max(time.Second, time.Duration(members)*time.Minute/100_000),
		prepare: func(b *largeTestbed, config []byte) ([]byte, error) {
			file := filepath.Join(b.dir, "members")
			var text []byte
			for i := range members {
				text = fmt.Appendf(text, "m%d@members.example\n", i)
			}
			router := fmt.Sprintf(`{name: list, if: rcpt.domain == "list.example", redirect: {data: '":include:%s"'}}`, file)
			return harness.PrependRouter(config, router), os.WriteFile(file, text, 0o644)
		},
		run: func(ctx context.Context, b *largeTestbed) (time.Duration, error) {
			if failures {
				if err := b.Sink.SetMode(withFailures()); err != nil {
					return 0, err
				}
			}
			start := time.Now()
			if err := b.send(ctx, load.Options{Sessions: 1, Count: 1, Size: 5000, Domains: []string{"list.example"}}); err != nil {
				return 0, err
			}
			if !failures {
				err := b.waitDelivered(ctx, members, b.Sink)
				return time.Since(start), err
			}
			if err := waitTried(ctx, b.Sink, members); err != nil {
				return time.Since(start), err
			}
			took := time.Since(start)
			return took, waitReported(ctx, b.Cluster)
		},
	}
}

// waitTried waits until a hop with failures has replied for all recipients and has received a DSN. It fails on duplicates.
func waitTried(ctx context.Context, hop *sink.Sink, recipients int) error {
	var s sink.Stats
	err := harness.WaitFor(ctx, "the mailing and a DSN", 20*time.Millisecond, func() (bool, error) {
		s = hop.Stats()
		return s.Recipients+s.Deferred+s.Rejected >= int64(recipients) && s.WithoutID > 0, nil
	})
	if err != nil {
		return fmt.Errorf("%d delivered, %d deferred and %d rejected of %d recipients: %w", s.Recipients, s.Deferred, s.Rejected, recipients, err)
	}
	if s.Copies > s.Recipients {
		return fmt.Errorf("%d recipients received duplicates", s.Copies-s.Recipients)
	}
	return nil
}

// waitReported waits until all DSNs have been sent, which leaves only the mailing in the queue.
func waitReported(ctx context.Context, c *harness.Cluster) error {
	return harness.WaitFor(ctx, "the remaining DSNs", harness.QueryInterval, func() (bool, error) {
		var count harness.QueueCount
		err := c.Query(ctx, &count, "queue", "count")
		return err == nil && count.Total <= 1 && len(count.Stale) == 0, nil
	})
}
