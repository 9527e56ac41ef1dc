package sendapi

import (
	"testing"

	"quorumta/mail"
	"quorumta/policy/providers"
	"quorumta/queue/event"
)

func TestOnlyUnknownMailboxesAreSuppressed(t *testing.T) {
	const microsoft = "corp-example.mail.protection.outlook.com"
	table := providers.Default()
	for _, c := range []struct {
		host, reply string
		want        bool
	}{
		{"mx.example", "550 5.1.1 no", true},
		{"mx.example", "550 no", false},
		{"mx.example", "550 No such user here", true},
		{"mx.example", "530 Authentication required", false},
		{"mx.example", "550 5.1.1 192.0.2.1 has sent to too many recipients this hour", false},
		{"mx.example", "554 5.7.1 This IP is blocked: too many invalid recipients", false},
		{microsoft, "550 5.4.1 Recipient address rejected: Access denied", true},
		{"mx.example", "550 5.4.1 Recipient address rejected: Access denied", false},
		{"mx.example", "450 4.1.1 user unknown", false},
		{"mx.example", "550 5.1.8 Sender address rejected: Domain not found", false},
		{"mx.example", "550 Client host blocked using zen.spamhaus.org", false},
		{"mx.example", "552 mailbox full", false},
	} {
		reply, _ := providers.ParseReply(c.reply)
		if got := causesSuppression(table, &event.Failed{Error: event.ErrorRecipient, Attempt: event.Attempt{Host: c.host, Reply: reply}}); got != c.want {
			t.Errorf("suppresses(%s from %s) = %v, want %v", c.reply, c.host, got, c.want)
		}
		if causesSuppression(table, &event.Failed{Error: event.ErrorSender, Attempt: event.Attempt{Host: c.host, Reply: reply}}) {
			t.Errorf("suppresses(%s to MAIL) = true, want false", c.reply)
		}
		if got := causesSuppression(table, &event.BounceReceived{Reply: reply}); got != c.want && c.host != microsoft {
			t.Errorf("suppresses(a bounce with %s) = %v, want %v", c.reply, got, c.want)
		}
	}
}

func TestReplyAboutTheSenderSuppressesNobody(t *testing.T) {
	accepted := &event.Accepted{Envelope: mail.Envelope{From: mail.Address{Local: "shop", Domain: "corp.example"}}}
	for text, want := range map[string]bool{
		"550 5.1.1 <shop@corp.example>: no such user":                           true,
		"550 5.1.1 Shop@Corp.example... User unknown":                           true,
		"550 5.1.1 <ann@far.example>: no such user":                             false,
		"550 5.1.1 no such user, from=<shop@corp.example> to=<ann@far.example>": false,
		"550 5.1.1 <workshop@corp.example>: no such user":                       false,
		"550 5.1.1 no such user":                                                false,
	} {
		reply, _ := providers.ParseReply(text)
		for _, e := range []event.Event{&event.Failed{Attempt: event.Attempt{Reply: reply}}, &event.BounceReceived{Reply: reply}} {
			if got := isAboutSender(accepted, e, mail.Address{Local: "ann", Domain: "far.example"}); got != want {
				t.Errorf("isAboutSender(%T with %s) = %t, want %t", e, text, got, want)
			}
		}
	}
}

func TestInvisibleCharactersAreNotPartOfAnAddress(t *testing.T) {
	for _, text := range []string{"\ufeffann@far.example", "ann@far.example\u200b", "Ann <\ufeffann@far.example>"} {
		if got, err := parseMailbox("address", text); err != nil || got.Address.Key() != "ann@far.example" {
			t.Errorf("parseMailbox(%q) = %q, %v", text, got.Address, err)
		}
	}
}
