package throughput

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"quorumta/bench/load"
)

const (
	// featureSessions is the number of concurrent clients that send small messages, and smallSize the size of these.
	featureSessions = 10
	smallSize       = 1000
	// largeMessages is the number of large messages that are sent at once.
	largeMessages = 4
)

// mailScenario submits mail through each interface, and waits for its delivery.
func mailScenario() featureScenario {
	smtpSmall := func(ctx context.Context, r *featureRelay, n int) error {
		return r.deliver(ctx, n, func() error { return r.sendSMTP(ctx, load.Options{Count: int64(n), Size: smallSize}) })
	}
	smtpLarge := func(ctx context.Context, r *featureRelay, size int) error {
		return r.deliver(ctx, largeMessages, func() error { return r.sendSMTP(ctx, load.Options{Count: largeMessages, Size: size * kilobyte}) })
	}
	smtpRecipients := func(ctx context.Context, r *featureRelay, n int) error {
		return r.deliver(ctx, n, func() error { return r.sendSMTP(ctx, load.Options{Count: 1, Recipients: n}) })
	}
	return featureScenario{features: []feature{
		{via: "SMTP", name: "small messages", size: 200, unit: "messages", work: smtpSmall, postfix: smtpSmall},
		{via: "API", name: "small messages", size: 200, unit: "messages", work: sendSmall(false)},
		{via: "API", name: "with a key and a tag", size: 200, unit: "messages", work: sendSmall(true)},
		{via: "API", name: "batch with a key", size: 200, unit: "messages", work: sendBatches(0)},
		{via: "API", name: "batch with 500 KB attached", size: 10, unit: "messages", work: sendBatches(500 * kilobyte)},
		{via: "sendmail", name: "small messages", size: 20, unit: "calls", work: sendmailCalls, postfix: sendmailCalls},
		{via: "SMTP", name: "many recipients", size: 100, unit: "recipients", work: smtpRecipients, postfix: smtpRecipients},
		{via: "sendmail", name: "many recipients", size: 500, unit: "recipients", work: sendmailRecipients, postfix: sendmailRecipients},
		{via: "sendmail", name: "large message", size: 2500, unit: "KB", work: sendmailLarge, postfix: sendmailLarge},
		{via: "SMTP", name: "4 large messages", size: 2500, unit: "KB", work: smtpLarge, postfix: smtpLarge},
		{via: "API", name: "4 large attachments", size: 2500, unit: "KB", work: sendLarge(withAttachment)},
		{via: "API", name: "4 large texts", size: 2500, unit: "KB", work: sendLarge(withText)},
		{via: "API", name: "4 large raw messages", size: 2500, unit: "KB", work: sendLarge(asRaw)},
	}}
}

// sendSMTP runs a load against the first node, and fails unless every message is acknowledged.
func (r *featureRelay) sendSMTP(ctx context.Context, o load.Options) error {
	o.Targets = r.subject.Addresses()[:1]
	o.Sessions = int(min(o.Count, featureSessions))
	o.From = featureSender
	l, err := load.New(o)
	if err != nil {
		return err
	}
	if report := l.Run(ctx); report.Acknowledged != o.Count {
		return fmt.Errorf("%d of %d messages were acknowledged", report.Acknowledged, o.Count)
	}
	return nil
}

// message returns a message with a body of about size bytes, and the given additional header lines.
func (r *featureRelay) message(header string, size int) string {
	return fmt.Sprintf("X-Bench-ID: %s\nFrom: %s\nSubject: %s\n%s\n%s\n", r.benchID(), featureSender, r.word(), header, r.text(size))
}

// sendmail writes the file "message", runs a script that submits it, and waits for its delivery.
func (r *featureRelay) sendmail(ctx context.Context, message string, recipients int, script string) error {
	if err := os.WriteFile(filepath.Join(r.dir, "message"), []byte(message), 0o644); err != nil {
		return err
	}
	return r.deliver(ctx, recipients, func() error {
		_, err := r.shell(ctx, script)
		return err
	})
}

// sendmailCalls runs sendmail n times.
func sendmailCalls(ctx context.Context, r *featureRelay, n int) error {
	return r.sendmail(ctx, r.message("", smallSize), n, fmt.Sprintf("for n in $(seq %d); do sendmail -f %s r$n@sink.example <message; done", n, featureSender))
}

// sendmailRecipients submits one message with n recipients on the command line.
func sendmailRecipients(ctx context.Context, r *featureRelay, n int) error {
	if err := os.WriteFile(filepath.Join(r.dir, "recipients"), []byte(strings.Join(r.addresses(n), "\n")), 0o644); err != nil {
		return err
	}
	return r.sendmail(ctx, r.message("", smallSize), n, "sendmail -f "+featureSender+" $(cat recipients) <message")
}

// sendmailLarge submits one message of size kilobytes.
func sendmailLarge(ctx context.Context, r *featureRelay, size int) error {
	return r.sendmail(ctx, r.message("To: r@sink.example\n", size*kilobyte), 1, "sendmail -t -f "+featureSender+" <message")
}
