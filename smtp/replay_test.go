package smtp_test

import (
	"context"
	"fmt"
	"io"
	"strings"
	"testing"

	"quorumta/policy"
	"quorumta/policy/filter"
	"quorumta/smtp"
)

// Replayed rules see the recorded DNS answers, filter results and header. Nothing is queried again, and
// missing inputs are named.
func TestReplayUsesRecordedInputs(t *testing.T) {
	env, err := policy.New(policy.Names{Filters: []string{"look"}})
	if err != nil {
		t.Fatal(err)
	}
	refusing := func(expr string) smtp.ContentRules {
		c, err := env.Condition(expr, policy.ContentStageGroups()...)
		if err != nil {
			t.Fatal(err)
		}
		return smtp.ContentRules{{Name: "tried", If: c, Verdict: policy.Reject, SkipOnError: true}}
	}
	queried := 0
	scanner := &fakeFilter{find: func(*filter.Mail, string) (filter.Finding, error) {
		queried++
		return filter.Finding{Score: 4.5, Found: "a&b=c %"}, nil
	}}
	var live smtp.Options
	rejections := make(chan smtp.Rejection, 1)
	h := open(t, func(o *smtp.Options) {
		o.Policy.Inspection = smtp.Inspection{
			Filters: filter.Chain{{Name: "look", Filter: scanner}}, StoredFields: []string{policy.InputAuthors, "x-absent", "x-team"},
		}
		o.Policy.Content = refusing(`dnsbl("bl.example", client.ip) == "" || size(parts) > 5 || message.size > 500`)
		o.Policy.Sources.DNSBL = func(context.Context, string, string) (string, error) { queried++; return "listed\n", nil }
		o.OnRejected = func(r smtp.Rejection) { rejections <- r }
		live = *o
	})
	const content = "From: Eve <eve@example.net>\r\nX-Team: north\r\nX-Team: south\r\nX-Other: yes\r\nContent-Type: text/plain; name=a.exe\r\n\r\nx\r\n"
	c := h.dial()
	c.expectReply("220")
	c.command("EHLO x", "250")
	a := h.accepted(idOf(t, c.sendTo(content, "250", "b")))
	c.sendTo(content+strings.Repeat("x\r\n", 200), "550", "b")
	r := <-rejections
	accepted := smtp.RecordedMail{Client: a.Client, Stage: "data", From: "a@example.net", To: []string{"b@example.org"}, Inputs: policy.RecordedInput(a.Inputs)}
	refused, whole := smtp.RecordedMail{Client: r.Client, Stage: r.Stage, From: r.From, To: r.To, Inputs: r.Inputs}, accepted
	whole.Content = func(int64) (io.Reader, error) { return strings.NewReader(content), nil }
	queried = 0
	for _, x := range []struct {
		mail       *smtp.RecordedMail
		expr, want string
	}{
		{&accepted, `dnsbl("bl.example", client.ip) == "listed\n"`, "reject"}, {&accepted, `dnsbl("other.example", client.ip) != ""`, `dnsbl("other.example")`},
		{&accepted, `filters.look.score > 4 && filters.look.found == "a&b=c %"`, "reject"}, {&accepted, `filters.look.score > 5`, "accept"},
		{&accepted, `header["X-Team"] == "north, south" && !("X-Absent" in header) && from == "eve@example.net"`, "reject"},
		{&accepted, `parts.exists(p, p.extension == "exe")`, "reject"}, {&accepted, fmt.Sprint("message.size == ", len(content)), "reject"},
		{&accepted, `header["X-Other"] == "yes"`, `header["x-other"]`}, {&accepted, `header["X-Other"] == "yes" && sender.local == "z"`, "accept"},
		{&accepted, `header.exists(name, name == "x-other")`, "the complete header"}, {&accepted, `spf.result == "fail"`, "spf.result"},
		{&accepted, `client.name == ""`, "reject"}, // the name was resolved for the filters
		{&whole, `header["X-Other"] == "yes" && header.exists(name, name == "x-other")`, "reject"},
		{&refused, `message.size > 500`, "reject"}, {&refused, `message.size > 5000`, "accept"},
	} {
		o := live
		o.Policy.Sources.Replay = new(policy.Replay)
		o.Policy.Content = refusing(x.expr)
		replayer, err := smtp.NewReplayer(o)
		if err != nil {
			t.Fatal(err)
		}
		n := replayer.Replay(t.Context(), x.mail).GivenRecipients[0]
		if got := string(n.Verdict) + n.MissingInput; got != x.want || queried > 0 {
			t.Errorf("%s: %+v, want %s; %d questions", x.expr, n, x.want, queried)
		}
	}
}
