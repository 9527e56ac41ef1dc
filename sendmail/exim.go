package sendmail

import (
	"bytes"
	"cmp"
	"context"
	"crypto/sha256"
	"fmt"
	"strings"
	"time"

	"quorumta/mail"
)

// writeEximEntry writes a queue listing entry in the format of Exim's -bp.
func (m *queuedMessage) writeEximEntry(b *bytes.Buffer, to, _ []string) {
	frozen := map[string]string{"held": " *** frozen ***"}[m.State]
	fmt.Fprintf(b, "%3s %5d %s <%s>%s\n", formatAge(time.Since(m.At)), m.Size, m.eximID(), mail.Printable(m.From), frozen)
	for _, address := range to {
		fmt.Fprintf(b, "          %s\n", mail.Printable(address))
	}
	b.WriteByte('\n')
}

// formatAge formats d in minutes, hours or days, depending on its size.
func formatAge(d time.Duration) string {
	switch {
	case d < 90*time.Minute:
		return fmt.Sprintf("%dm", int(max(d, 0).Minutes()))
	case d < 72*time.Hour:
		return fmt.Sprintf("%dh", int(d.Hours()))
	}
	return fmt.Sprintf("%dd", int(d.Hours()/24))
}

// eximID returns the message ID in Exim's format, as it appears in the log with log.format exim. A locally
// spooled message has a different kind of ID, so its Exim ID is derived from a hash.
func (m *queuedMessage) eximID() string {
	if id := mail.MessageID(m.ID).Exim(); id != "" {
		return id
	}
	sum := sha256.Sum256([]byte(m.ID))
	return mail.NewMessageID(m.At, 0, [5]byte(sum[:5])).Exim()
}

// eximActions maps the letters after Exim's -M option to the queue action and the confirmation to print.
var eximActions = map[string]struct{ action, pastTense string }{
	"":   {"retry", "is being retried"},
	"f":  {"hold", "is now frozen"},
	"t":  {"release", "is no longer frozen"},
	"rm": {"remove", "has been removed"},
	"g":  {"", "has been bounced"},
	"vl": {"", ""},
	"vh": {"", ""},
	"vb": {"", ""},
	"vc": {"", ""},
}

// runEximAction implements Exim's -M options, which hosting control panels use to view and manage messages.
func (p *program) runEximAction(ctx context.Context, c *CommandLine) error {
	action, known := eximActions[c.Detail]
	if !known {
		return exitErrorf(exitUsage, "option -M%s is not supported; run quorumta help queue to see the available actions", c.Detail)
	}
	if len(c.Arguments) == 0 {
		return exitErrorf(exitUsage, "option -M%s requires at least one message ID", c.Detail)
	}
	for _, name := range c.Arguments {
		id, err := p.resolveMessageID(ctx, name)
		if err != nil {
			return err
		}
		if strings.HasPrefix(c.Detail, "v") {
			if err := p.viewMessage(ctx, id, c.Detail); err != nil {
				return err
			}
			continue
		}
		q := struct {
			Act string `json:"act,omitempty"`
			ID  string `json:"id"`
			By  string `json:"by"`
		}{action.action, id, currentAccount().Name}
		method := "QueueAct"
		if action.action == "" {
			method = "QueueBounce"
		}
		if err := callAPI(ctx, p.conf.AdminSocket, method, q, &struct{}{}); err != nil {
			return err
		}
		if _, err := fmt.Fprintf(p.stdout, "Message %s %s\n", mail.Printable(name), action.pastTense); err != nil {
			return err
		}
	}
	return nil
}

// viewMessage prints a message's history (vl), or its header or body.
func (p *program) viewMessage(ctx context.Context, id, part string) error {
	if part == "vl" {
		return p.printHistory(ctx, id)
	}
	return p.printContent(ctx, id, part)
}

// resolveMessageID converts a message ID in quorumta's or Exim's format to quorumta's. For Exim's format, it
// searches the queue.
func (p *program) resolveMessageID(ctx context.Context, name string) (string, error) {
	if id, err := mail.ParseMessageID(name); err == nil {
		return string(id), nil
	}
	found := ""
	if err := p.forEachQueued(ctx, func(w *queuedMessage) {
		if w.eximID() == name {
			found = w.ID
		}
	}); err != nil {
		return "", err
	}
	if found == "" {
		return "", &exitError{Status: 1, Err: fmt.Errorf("message %s is not in the queue", name)}
	}
	return found, nil
}

// printHistory prints a message's events, like Exim's -Mvl.
func (p *program) printHistory(ctx context.Context, id string) error {
	var response struct {
		History []struct {
			Event     string    `json:"event"`
			At        time.Time `json:"at"`
			From      string    `json:"from"`
			Recipient string    `json:"recipient"`
			Host      string    `json:"host"`
			Reply     string    `json:"reply"`
			Error     string    `json:"error"`
			Size      int64     `json:"size"`
		} `json:"history"`
	}
	q := struct {
		ID string `json:"id"`
	}{id}
	if err := callAPI(ctx, p.conf.AdminSocket, "QueueShow", q, &response); err != nil {
		return err
	}
	for _, e := range response.History {
		line := fmt.Sprintf("%s %s: %s %s", e.Recipient, e.Event, e.Host, cmp.Or(e.Reply, e.Error))
		switch e.Event {
		case "accepted":
			line = fmt.Sprintf("Received from %s S=%d", cmp.Or(e.From, "<>"), e.Size)
		case "claimed":
			continue
		}
		if _, err := fmt.Fprintf(p.stdout, "%s %s\n", e.At.Local().Format(time.DateTime), mail.Printable(line)); err != nil {
			return err
		}
	}
	return nil
}
