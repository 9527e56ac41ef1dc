package e2e

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"quorumta/admin/api"
	"quorumta/bench/harness"
	"quorumta/internal/formatversion"
	"quorumta/smtp/smtptest"
)

// With the default configuration, mail whose bounce fails is listed as a problem and survives the loss of a node. One
// command then delivers it to the failed recipients, once.
func TestDeadLettersAreResentOnce(t *testing.T) {
	t.Parallel()
	var repaired atomic.Bool
	hop := &smtptest.NextHop{OnRcpt: func(_ smtptest.Message, to string) error {
		if strings.HasPrefix(to, "lost") && !repaired.Load() {
			return smtptest.ReplyError("550 5.1.1 User unknown")
		}
		return nil
	}}
	c := startCluster(t, harness.ClusterOptions{Nodes: 3, Smarthost: hop.Start(t)})
	second, third := c.Nodes[1], c.Nodes[2]
	var ids []string
	for _, n := range c.Nodes {
		waitFor(t, "the newest format version", func(ctx context.Context) bool {
			var u upgrade
			return n.Query(ctx, &u, "cluster", "upgrade", "status") == nil && u.Level == formatversion.Newest
		})
	}
	for i, n := range c.Nodes {
		ids = append(ids, submitTo(t, n, "lost@us.example", "Subject: invoice\r\n\r\nx", fmt.Sprintf("ok%d@x.example", i), fmt.Sprintf("lost%d@x.example", i)))
	}
	told := submitTo(t, second, "me@us.example", "Subject: typo\r\n\r\nx", "lost@x.example")
	awaitDeadLetters := func(want int) {
		waitFor(t, fmt.Sprint(want, " dead letters"), func(ctx context.Context) bool {
			var found api.DeadLetters
			return second.Query(ctx, &found, "queue", "dead-letters") == nil && found.Total == want
		})
	}
	awaitDeadLetters(3)
	waitFor(t, "the listed problem", func(context.Context) bool {
		return strings.Contains(eventually(t, second, "cluster", "status", "--json"), "QuorumtaDeadLetters")
	})
	waitEmpty(t, c)
	for id, want := range map[string]string{told: "was delivered to me@us.example", ids[0]: "failed, so lost@us.example was not notified: 550"} {
		if got := eventually(t, second, "queue", "show", id); !strings.Contains(got, want) {
			t.Errorf("queue show printed %s, want %q", got, want)
		}
	}
	eventually(t, second, "queue", "dismiss", ids[2])
	mustFail(t, 2, "ID is empty", "queue", "resend", "", "--failed", "--config", second.Config)
	c.Nodes[0].Kill()
	repaired.Store(true)
	if got := eventually(t, second, "queue", "resend", "--failed", "--sender", "lost@us.example", "--dry-run"); !strings.Contains(got,
		"would change 2 messages") {
		t.Errorf("the dry run printed %s, want 2 messages", got)
	}
	awaitDeadLetters(2)
	eventually(t, second, "queue", "resend", "--dead-letters")
	eventually(t, third, "queue", "resend", "--failed", "--sender", "lost@us.example")
	// The message whose bounce has arrived is retained too.
	waitFor(t, "the resend of all failed mail", func(context.Context) bool {
		_, errs, status := command(t, "queue", "resend", "--failed", "--search", "since:yesterday 0:00", "--config", third.Config)
		return status == 0 && strings.Contains(errs, "selecting failed recipients of retained messages: accepted since ")
	})
	awaitDeadLetters(0)
	waitEmpty(t, c)
	var got []string
	for _, m := range hop.Messages() {
		if name, ok := strings.CutSuffix(strings.Join(m.To, " "), "@x.example"); ok {
			got = append(got, name)
		}
	}
	slices.Sort(got)
	if want := []string{"lost", "lost0", "lost1", "ok0", "ok1", "ok2"}; !slices.Equal(got, want) {
		t.Errorf("mail arrived for %v, want %v", got, want)
	}
}
