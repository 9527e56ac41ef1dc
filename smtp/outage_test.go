package smtp_test

import (
	"context"
	"errors"
	"strings"
	"testing"

	"quorumta/policy"
	"quorumta/smtp"
)

// blockingTable is a table that blocks until it is made to fail.
type blockingTable struct{ queried, fail chan struct{} }

func (h blockingTable) Get(ctx context.Context, _ string) (string, bool, error) {
	h.queried <- struct{}{}
	select {
	case <-h.fail:
	case <-ctx.Done():
	}
	return "", false, errors.New("no answer in time")
}

func (h blockingTable) Find(ctx context.Context, key string) (string, bool, error) {
	return h.Get(ctx, key)
}
func (blockingTable) MayBlock() bool { return true }

// The log has one warning, which names the rule.
func TestHangingTableBlocksNoOtherClient(t *testing.T) {
	env, err := policy.New(policy.Names{Lookups: []string{"staff"}})
	if err != nil {
		t.Fatal(err)
	}
	table := blockingTable{make(chan struct{}, 10), make(chan struct{})}
	env.Bind(nil, nil, map[string]policy.Table{"staff": table})
	known, err := env.Condition(`rcpt.domain == "corp.example" && !(rcpt in lookups.staff)`)
	if err != nil {
		t.Fatal(err)
	}
	h := open(t, func(o *smtp.Options) {
		o.Policy = smtp.Policy{Env: env, Rcpt: smtp.Rules{{Name: "known", If: known, Verdict: policy.Reject}, {Name: "rest", Verdict: policy.Accept}}}
	})
	begin := func() *client {
		c := h.dial()
		c.expectReply("220")
		c.command("EHLO x", "250")
		c.command("MAIL FROM:<a@example.net>", "250")
		return c
	}
	var waiting []*client
	for range 5 {
		c := begin()
		c.write("RCPT TO:<ann@corp.example>\r\n")
		<-table.queried
		waiting = append(waiting, c)
	}
	begin().command("RCPT TO:<b@example.org>", "250")
	close(table.fail)
	for _, c := range waiting {
		c.expectReply("451 4.3.5")
	}
	output := h.log.String()
	warning := ""
	for line := range strings.Lines(output) {
		if strings.Contains(line, "level=WARN") {
			warning += line
		}
	}
	if strings.Count(warning, "\n") != 1 || !strings.Contains(warning, "rule known") ||
		!strings.Contains(warning, "lookups.staff.find") || strings.Count(output, "policy failed") != 5 {
		t.Errorf("want one warning that names the rule and the lookup, and 5 policy failures; log:\n%s", output)
	}
}
