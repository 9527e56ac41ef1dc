package breaker

import (
	"strings"
	"testing"

	"quorumta/mail"
	"quorumta/policy/providers"
	"quorumta/queue/event"
)

func TestClassify(t *testing.T) {
	table := providers.Default()
	for want, lines := range map[Category][]string{
		NoReply: {"250 2.1.5 Ok"},
		Access: {
			"554 5.7.1 <a@b.example>: Relay access denied", "454 4.7.1 Relay access denied", "550 relay not permitted",
			"550 5.7.54 SMTP; Unable to relay recipient in non-accepted domain", "550 5.7.64 TenantAttribution",
			"554 5.7.1 <unknown[192.0.2.1]>: Client host rejected: Access denied", "530 5.7.0 Must issue a STARTTLS command first",
			"550 5.7.1 Your IP address is not on the allow list", "550 5.7.1 Client certificate required", "550 Your account has been suspended",
			"554 5.7.1 Service unavailable; Client host [192.0.2.1] blocked using zen.spamhaus.org",
		},
		Rejection: {
			"550 5.1.1 User unknown", "552 5.2.2 Mailbox full", "553 5.7.1 Sender address rejected: not owned by user",
			"550 5.7.23 SPF: your IP address is not allowed to send for this domain", "552 5.3.4 Message too large",
			"550 5.1.1 Recipient address rejected: undeliverable address: host mx said: 554 Relay access denied",
		},
		Throttling: {"450 4.7.1 Greylisted", "451 4.7.0 Sending rate exceeded", "550 5.4.5 Daily sending quota exceeded"},
		Unrecognized: {
			"550 No", "550 5.7.1 RESOLVER.RST.AuthRequired; authentication required", "451 4.3.0 Local problem",
			`550 5.7.1 <"client certificate"@b.example>: Access denied`,
		},
	} {
		for _, line := range lines {
			r, _ := providers.ParseReply(line)
			class := table.Classify(providers.Source{Relay: true, Stage: providers.AtRcpt}, r)
			if got := Classify(event.ErrorRecipient, class, r); got != want {
				t.Errorf("%q has category %d, want %d", line, got, want)
			}
		}
	}
}

func TestQuoteOmitsAddressesAndControlCharacters(t *testing.T) {
	got := Quote(mail.Reply{Code: 554, Enhanced: "5.7.1", Text: "<ann@b.example>: Relay access\ndenied\x1b"})
	if want := "554 5.7.1 Relay access denied?"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestQuoteDoesNotEndInsideTheAnnotation(t *testing.T) {
	for length := 1; length < 2*maxAnnotatedBytes; length++ {
		r := mail.Reply{Code: 554, Enhanced: "5.7.1", Text: strings.Repeat("x", length)}
		want := Quote(r)
		if len(want)+len(annotation) <= maxQuotedBytes {
			want += annotation
		}
		if got := Quote(annotate(r)); got != want {
			t.Fatalf("got %q, want %q", got, want)
		}
	}
}
