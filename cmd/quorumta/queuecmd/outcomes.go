package queuecmd

import (
	"fmt"
	"io"
	"strings"
	"time"

	"quorumta/admin/api"
	"quorumta/cmd/quorumta/cli"
	"quorumta/mail"
)

// printOutcomes prints a table with the final state of each recipient of a completed message.
func printOutcomes(out io.Writer, recipients []api.RecipientState) error {
	if len(recipients) == 0 {
		return nil
	}
	w := cli.NewTable(out, 0)
	fmt.Fprintln(w, "STATE\tTRIES\tTO\tLAST REPLY")
	for _, r := range recipients {
		state := string(r.State)
		if r.ReplacedBy != "" {
			state = "replaced"
		}
		fmt.Fprintf(w, "%s\t%d\t%s\t%s\n", state, r.Tries, mail.Printable(r.Address), mail.Printable(r.Reply))
	}
	return w.Flush()
}

// printOperatorNotes prints what the states of a message's recipients leave out, and its resends.
func printOperatorNotes(out io.Writer, show *api.ShowResponse) {
	for i := range show.Recipients {
		if r := &show.Recipients[i]; r.Note() != "" {
			fmt.Fprintln(out, mail.Printable("<"+r.Address+"> "+r.Note()))
		}
	}
	printResends(out, "resent", show.Resends)
}

// printResends prints a line that starts with label for each resend.
func printResends(out io.Writer, label string, resends []api.Resend) {
	for i := range resends {
		r := &resends[i]
		fmt.Fprintln(out, mail.Printable(fmt.Sprintf("%s by %s at %s as %s: %s", label, r.By, formatTime(&r.At), r.ID, r.Describe())))
	}
}

// printNotification prints the state of a message's bounces, and whether the message is a dead letter.
func printNotification(s cli.Streams, show *api.ShowResponse) {
	n := show.Notification
	if n == nil {
		return
	}
	for _, b := range n.Bounces {
		fmt.Fprintln(s.Out, "bounce:", b.ID, mail.Printable(describeBounce(b)))
	}
	switch {
	case n.Incomplete:
		fmt.Fprintln(s.Err, "the list of bounces may be incomplete; quorumta search 'from:<>' lists all of them")
	case len(n.Bounces) == 0:
		fmt.Fprintln(s.Out, "no bounce was sent, so the sender was not notified")
	}
	switch {
	case n.DeadLetter && show.RetainedUntil != nil:
		fmt.Fprintln(s.Out, "dead letter: it can be resent until", show.RetainedUntil.Format(time.RFC3339))
	case n.DeadLetter:
		fmt.Fprintln(s.Out, "dead letter: it can be resent")
	case show.RetainedUntil != nil:
		fmt.Fprintln(s.Out, "retained: it can be resent until", show.RetainedUntil.Format(time.RFC3339))
	}
}

// describeBounce returns the state of a bounce, to follow its ID.
func describeBounce(b api.Bounce) string {
	switch b.State {
	case api.BounceDelivered:
		return "was delivered to " + b.To
	case api.BounceDropped:
		return "was dropped by the configuration, so " + b.To + " was not notified"
	case api.BounceQueued:
		return "is still queued for " + b.To
	case api.BounceFailed:
		return strings.TrimSuffix("failed, so "+b.To+" was not notified: "+b.Reply, ": ")
	case api.BounceRemoved:
		return "was removed, so " + b.To + " was not notified"
	}
	return "has an unknown outcome"
}
