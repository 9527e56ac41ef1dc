package delivery

import (
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"quorumta/delivery/outcome"
	"quorumta/internal/testenv"
	"quorumta/mail"
	"quorumta/queue"
	"quorumta/queue/event"
	"quorumta/queue/intake"
)

// Each recipient gets its own header changes. Recipients that differ only in variables share a transaction
// unless the transport uses them. A recipient held by a rule waits for an operator, even when the relay lifts
// its own hold.
func TestPerRecipientPolicyActions(t *testing.T) {
	testenv.SkipIfShort(t, "takes several seconds")
	for name, test := range map[string]struct {
		vars func(string) bool
		want []string
	}{
		"nobody looks at variables": {nil, []string{"1@a.example 2@a.example", "3@a.example marked", "4@a.example"}},
		"the transport does": {
			func(transport string) bool { return transport == "smtp" },
			[]string{"1@a.example", "2@a.example", "3@a.example marked", "4@a.example"},
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				h := open(t, func(o *Options) {
					o.Rules.TransportUsesVars, o.Rules.Freeze = test.vars, outcome.FreezeRules{ThawAfter: time.Minute}
				})
				a := h.remote("a.example")
				withFolder := func(text string) mail.Handling { return mail.Handling{Vars: mail.Vars{{Name: "folder", Text: text}}} }
				id := h.submitContent("Subject: test\r\nX-Inside: 1\r\n\r\nx\r\n", func(s *intake.Submission) {
					s.PolicyActions = []event.PolicyAction{
						{Rule: "in", Handling: withFolder("in"), Recipients: []uint32{0}},
						{Rule: "junk", Handling: withFolder("junk"), Recipients: []uint32{1, 2}},
						{Rule: "mark", Handling: mail.Handling{Add: []string{"X-Spam: yes"}, Remove: []string{"X-Inside"}}, Recipients: []uint32{2}},
						{Rule: "ask", Hold: true, Recipients: []uint32{3}},
					}
				}, "1@a.example", "2@a.example", "3@a.example", "4@a.example")
				held := func() bool { m := h.message(id); return m.Held && m.HoldReason == "held by rule ask" }
				h.waitFor("only one is left, and held", held)
				if err := h.ApplyAction(t.Context(), queue.ActionHold, id, outcome.Holder, "damaged"); err != nil {
					t.Fatal(err)
				}
				h.waitFor("the relay lets it go", held)
				time.Sleep(time.Hour)
				if !held() || len(a.got()) != len(test.want)-1 {
					t.Errorf("the recipient held by a rule was released; received %v", a.got())
				}
				if n, err := h.ReleaseRecipients(t.Context(), id, []mail.Address{address("4@a.example")}, "me", ""); err != nil || n != 1 {
					t.Fatalf("ReleaseRecipients() = %d, %v; want 1, nil", n, err)
				}
				h.waitEmpty()
				var got []string
				for _, l := range a.got() {
					words := strings.Join(l.to, " ")
					if strings.Contains(l.content, "\r\nX-Spam: yes\r\n") && !strings.Contains(l.content, "X-Inside") {
						words += " marked"
					}
					got = append(got, words)
				}
				slices.Sort(got)
				if !slices.Equal(got, test.want) {
					t.Errorf("transactions = %q, want %q", got, test.want)
				}
			})
		})
	}
}
