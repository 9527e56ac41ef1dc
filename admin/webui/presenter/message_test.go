package presenter

import (
	"strings"
	"testing"
	"time"

	"quorumta/admin/api"
	"quorumta/mail"
	"quorumta/queue/summary"
)

const id, report = mail.MessageID("06h9agcppr01frnsjry9"), mail.MessageID("06h9agcppr01frnsjryz")

var berlin = time.FixedZone("Europe/Berlin", 3600)

// noon returns a clock at 12:04 on Thursday, 17 December.
func noon() Clock {
	return Clock{Now: time.Date(2026, 12, 17, 12, 4, 7, 0, berlin), Zone: berlin}
}

// at returns the given time on that day.
func at(text string) api.Time {
	t, err := time.ParseInLocation("2006-01-02 15:04:05", "2026-12-17 "+text, berlin)
	if err != nil {
		panic(err)
	}
	return api.Time{Time: t}
}

func tried(event, when, to, host, reply string, node string) api.Event {
	return api.Event{
		Event: event, At: at(when), ID: id, Recipient: to, Node: node, AttemptDetails: &api.AttemptDetails{Host: host, Reply: reply, DurationMS: 300},
	}
}

// history returns the events of an invoice sent to a full mailbox and to an alias.
func history() []api.Event {
	const maria, orders, lena, tom = "maria@campus.example", "orders@shop.example", "lena@shop.example", "tom@shop.example"
	h := []api.Event{
		{Event: "accepted", At: at("09:31:11"), ID: id, Node: "n2", Acceptance: &api.Acceptance{
			From: "billing@shop.example", To: []string{maria, orders}, Size: 18_204, Subject: "Invoice 2217",
			Client: "192.0.2.14", Helo: "app1.shop.example", Login: "billing",
		}},
		{Event: "expanded", At: at("09:31:11"), ID: id, Node: "n2", Recipient: orders, Into: []string{lena, tom}},
		{Event: "claimed", At: at("09:31:11"), ID: id, Recipient: maria, Node: "n2", Attempt: 1},
		tried("delivered", "09:31:12", lena, "mail.shop.example", "250 2.0.0 Ok: queued as 4XyZ", "n2"),
		tried("deferred", "09:31:12", maria, "mx1.campus.example", "452 4.2.2 Mailbox is full", "n2"),
		{Event: "in_doubt", At: at("09:31:19"), ID: id, Recipient: tom, Node: "n2", Doubt: summary.Crash},
		{Event: "claimed", At: at("09:31:19"), ID: id, Recipient: tom, Node: "n1", Attempt: 2},
		tried("delivered", "09:31:20", tom, "mail.shop.example", "250 2.0.0 Ok: queued as 4Xz1", "n1"),
	}
	for _, at := range []string{"09:46:12", "10:01:12", "11:31:12"} {
		h = append(h, tried("deferred", at, maria, "mx1.campus.example", "452 4.2.2 Mailbox is full", "n1"))
	}
	return h
}

func open() *api.ShowResponse {
	until, expires, warns := at("12:31:00"), api.Time{Time: at("09:31:00").AddDate(0, 0, 4)}, at("14:01:00")
	return withLastAttempts(&api.ShowResponse{History: history(), Recipients: []api.RecipientState{
		{Address: "maria@campus.example", State: "deferred"}, {Address: "orders@shop.example", State: "expanded"},
		{Address: "lena@shop.example", State: "delivered", Replaces: "orders@shop.example"},
		{Address: "tom@shop.example", State: "delivered", Replaces: "orders@shop.example"},
	}, Message: &api.Message{
		ID: id, At: at("09:31:11"), State: "deferred", From: "billing@shop.example", Recipients: []api.Recipient{
			{
				Address: "maria@campus.example", State: "pending", Due: &until, Error: "recipient", Reply: "452 4.2.2 Mailbox is full",
				WaitReason: &api.WaitReason{Kind: "time", Until: &until, Expires: &expires, WarnAt: &warns},
			},
			{Address: "orders@shop.example", State: "expanded"}, {Address: "lena@shop.example", State: "delivered"},
			{Address: "tom@shop.example", State: "delivered"},
		},
	}})
}

// completed returns a message whose only recipient has the state that the second event names.
func completed(history ...api.Event) *api.ShowResponse {
	show := &api.ShowResponse{History: history}
	if len(history) > 1 {
		show.Recipients = []api.RecipientState{{Address: history[0].To[0], State: summary.State(history[1].Event)}}
	}
	return withLastAttempts(show)
}

// withLastAttempts gives each recipient the details of its last attempt in the history, as a node does.
func withLastAttempts(show *api.ShowResponse) *api.ShowResponse {
	for i := range show.Recipients {
		r := &show.Recipients[i]
		e := lastEvent(show.History, func(e *api.Event) bool {
			return e.Recipient == r.Address && e.AttemptDetails != nil && (!r.AfterDelivery || e.Event == "bounce_received")
		})
		if e != nil {
			r.Replied = &e.At
			r.Host = e.Host
			r.Reply = e.Reply
			r.Remark = e.Remark
			r.Error = e.Error
		}
	}
	return show
}

func TestDeferredMessagePage(t *testing.T) {
	m := NewMessagePage(noon(), id, open(), false)
	if got := m.Headline.String(); got != "Deferred for maria@campus.example: the mailbox is full" {
		t.Errorf("Headline = %q, want a deferral because the mailbox is full", got)
	}
	if got := m.Detail.String(); got != "Delivered to 2 other recipients. The next attempt is at 12:31. The message expires on Monday at 9:31." {
		t.Errorf("More = %q, want the other deliveries, the next attempt and the expiry", got)
	}
	var rows []string
	for _, r := range append(m.Rows, m.Next...) {
		rows = append(rows, r.Time+" "+r.State.Label()+" "+r.Text.String())
	}
	want := `9:31:11 Accepted For 2 recipients, from app1.shop.example [192.0.2.14], authenticated as billing, 18 KB
9:31:11 Alias orders@shop.example is an alias for lena@shop.example and tom@shop.example
9:31:12 Delivered lena@shop.example via mail.shop.example in 0.3 s: 250 2.0.0 Ok: queued as 4XyZ
9:31:12 Deferred maria@campus.example at mx1.campus.example: 452 4.2.2 Mailbox is full
9:31:19 In doubt tom@shop.example: n2 stopped during delivery, so the outcome is unknown. Another attempt may create a duplicate
9:31:19 Moved n1 took over delivery from n2
9:31:20 Delivered tom@shop.example via mail.shop.example in 0.3 s: 250 2.0.0 Ok: queued as 4Xz1
11:31:12 Deferred maria@campus.example, 3 more times since 9:46, with the same result. Show all attempts
12:31 Retry For maria@campus.example
14:01 Warning billing@shop.example is sent a delay warning
Mon 9:31 Expiry If still undelivered, the message is returned to billing@shop.example`
	if got := strings.Join(rows, "\n"); got != want {
		t.Errorf("the timeline is\n%s\nwant\n%s", got, want)
	}
	if n := len(NewMessagePage(noon(), id, open(), true).Rows); n != 10 {
		t.Errorf("each attempt: %d rows, want 10", n)
	}
	for _, part := range []string{
		"“Invoice 2217” from billing@shop.example on 17 Dec 2026 at 9:31",
		"maria@campus.example: not delivered yet, the mailbox is full. The receiving server replied on 17 Dec 2026 at 11:31: “452 4.2.2 Mailbox is full”. We will try again on 17 Dec 2026 at 12:31.", "Times are in Berlin time, UTC+1.",
	} {
		if !strings.Contains(m.StatusSummary, part) {
			t.Errorf("the customer summary lacks %q:\n%s", part, m.StatusSummary)
		}
	}
}

// The result of a manual retry appears at the top of the page.
func TestRetryResultIsShown(t *testing.T) {
	show := open()
	show.History = append(show.History, api.Event{Event: "retried", At: at("12:03:00"), ID: id, By: "lena"},
		tried("deferred", "12:03:05", "maria@campus.example", "mx1.campus.example", "452 4.2.2 Mailbox is full", "n1"))
	if got, want := NewMessagePage(noon(), id, show, false).Detail.String(),
		"It was retried at 12:03:05 and deferred again. Delivered to 2"; !strings.HasPrefix(got, want) {
		t.Errorf("More = %q, want the prefix %q", got, want)
	}
}

func TestBackoffReason(t *testing.T) {
	for reason, want := range map[string]string{
		"mx.x.example: connection refused":                                                    "the server is refusing connections",
		"a connection attempt is in progress; last error: mx.x.example: 421 4.3.2 Not now":    "the server is not accepting mail",
		"a connection attempt is in progress; last error: mx.x.example: dial tcp: no address": "the server is unreachable",
	} {
		if got := backoffReason(reason); got != want {
			t.Errorf("backoffReason(%s) = %q, want %q", reason, got, want)
		}
	}
}

func TestCompletedMessageHeadlines(t *testing.T) {
	acceptance := api.Event{
		Event: "accepted", At: at("09:31:11"), ID: id, Acceptance: &api.Acceptance{From: "tom@shop.example", To: []string{"a@x.example"}, Subject: "Photos"},
	}
	for want, history := range map[string][]api.Event{
		"Delivered to a@x.example at 9:31 | mx.x.example accepted it: Ok": {
			acceptance, tried("delivered", "09:31:12", "a@x.example", "mx.x.example", "250 Ok", "n1"),
		},
		"Failed for a@x.example: the message is too big | Only the sender, tom@shop.example, can resend it, because its content is not retained.": {
			acceptance, tried("failed", "09:31:12", "a@x.example", "mx.x.example", "552 5.3.4 Too big", "n1"),
		},
		"Delivered to a@x.example at 9:31 | mx2.x.example accepted it: Ok": {
			acceptance, tried("delivered", "09:31:12", "a@x.example", "mx2.x.example", "250 2.0.0 Ok", "n1"),
			{Event: "in_doubt", At: at("09:40:00"), ID: id, Recipient: "a@x.example"},
		},
		"Removed by lena | Reason: test mail. The sender was not notified.": {
			acceptance, {Event: "removed", At: at("10:00:00"), ID: id, By: "lena", Reason: "test mail"},
		},
		"Message not found | ": nil,
	} {
		m := NewMessagePage(noon(), id, completed(history...), false)
		if got := m.Headline.String() + " | " + m.Detail.String(); got != want {
			t.Errorf("headline and details = %q, want %q", got, want)
		}
	}
}

func TestTimeAndNumberFormatting(t *testing.T) {
	c := noon()
	for _, x := range []struct{ got, want string }{
		{c.At(at("09:31:00").Time), "9:31"}, {c.At(c.Now.AddDate(0, 0, -1)), "Wed 12:04"}, {c.At(c.Now.AddDate(0, 0, -10)), "7 Dec 12:04"},
		{c.In(c.Now.AddDate(0, 0, 1)), "tomorrow at 12:04"}, {c.Since(c.Now.AddDate(0, 0, -1)), "since yesterday, 12:04"},
		{FormatDuration(2*time.Hour + 51*time.Minute), "2 h 51 min"},
		{FormatDuration(300 * time.Millisecond), "0.3 s"}, {FormatDuration(27 * time.Hour), "1 d 3 h"},
		{FormatCount(1204), "1,204"}, {FormatCount(187480), "187,480"}, {FormatSize(18_204), "18 KB"}, {FormatSize(1_500_000), "1.5 MB"},
	} {
		if x.got != x.want {
			t.Errorf("formatted value = %q, want %q", x.got, x.want)
		}
	}
}

// Invisible and bidirectional control characters are shown as code points.
func TestVisibleRevealsControlCharacters(t *testing.T) {
	if got := RevealHidden("invoice\u202efdp.exe\x07\tb\u200d"); got != "invoice‹202E›fdp.exe‹0007› b\u200d" {
		t.Errorf("Visible() = %q, want control characters as code points and the joiner kept", got)
	}
}

func TestCompletedMessageSentencesAreSeparated(t *testing.T) {
	kept := at("18:00:00")
	acceptance := api.Event{Event: "accepted", At: at("09:31:11"), ID: id, Acceptance: &api.Acceptance{From: "a@x.example", To: []string{"b@x.example"}}}
	removed := api.Event{Event: "removed", At: at("09:31:12"), ID: id}
	for want, last := range map[string]api.Event{
		"queued as 4XyZ. It can be resent":              tried("delivered", "09:31:12", "b@x.example", "mx.x.example", "250 queued as 4XyZ", "n1"),
		"The sender was not notified. It can be resent": removed,
	} {
		show := completed(acceptance, last)
		show.RetainedUntil = &kept
		m := NewMessagePage(noon(), id, show, false)
		if got := m.Detail.String(); !strings.Contains(got, want) {
			t.Errorf("More = %q, want it to contain %q", got, want)
		}
	}
}

func TestOnlyADeliveredBounceNotifies(t *testing.T) {
	acceptance := api.Event{Event: "accepted", At: at("09:31:11"), ID: id, Acceptance: &api.Acceptance{From: "tom@shop.example", To: []string{"a@x.example"}}}
	for _, failure := range []api.Event{
		tried("failed", "09:31:12", "a@x.example", "mx.x.example", "550 No", "n1"), {Event: "bounced", At: at("09:31:12"), ID: id},
	} {
		for state, want := range map[api.BounceState]string{
			api.BounceDelivered: "tom@shop.example was notified", api.BounceQueued: "is still queued",
			api.BounceFailed: "failed too", api.BounceRemoved: "was removed", "unknown": "not known",
		} {
			show := completed(acceptance, failure)
			show.Notification = &api.Notification{Bounces: []api.Bounce{{ID: report, To: "tom@shop.example", State: state}}}
			m := NewMessagePage(noon(), id, show, false)
			text := m.Detail.String() + m.Rows[len(m.Rows)-1].Text.String()
			if !strings.Contains(text, want) || strings.Contains(text, "was notified") != (state == api.BounceDelivered) {
				t.Errorf("%s with a %s bounce: %q, want %q", failure.Event, state, text, want)
			}
		}
	}
}

func TestMessageShowsItsTraceID(t *testing.T) {
	for _, trace := range []string{"", "4bf92f3577b34da6a3ce929d0e0e4736"} {
		show := open()
		acceptedEvent(id, show).Trace = trace
		shown := false
		for _, f := range NewMessagePage(noon(), id, show, false).Facts {
			shown = shown || (f.Label == "Trace ID" && strings.Contains(f.Text.String(), trace))
		}
		if shown != (trace != "") {
			t.Errorf("the trace ID %q is shown: %t", trace, shown)
		}
	}
}

func TestSendingLimitIsNotABusyServer(t *testing.T) {
	for reply, want := range map[string]string{
		"550 5.4.5 Daily user sending limit exceeded": "a sending limit has been reached",
		"451 4.4.5 Connection limit reached":          "the server is busy",
	} {
		if got := FailureReason("content", reply); got != want {
			t.Errorf("FailureReason(%q) = %q, want %q", reply, got, want)
		}
	}
}
