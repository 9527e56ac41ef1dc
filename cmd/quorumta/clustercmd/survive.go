package clustercmd

import (
	"context"
	"fmt"
	"io"
	"time"

	"quorumta/admin/api"
	"quorumta/cmd/quorumta/cli"
	"quorumta/internal/timeutil"
	"quorumta/mail"
)

// survivalTerms says what survival mode does, and at what price.
const survivalTerms = `It accepts and delivers the mail of all of your own clients, over SMTP, the HTTP API and sendmail.
The price:
  - New mail has one copy. If this node's disk fails, the mail that it has not delivered is lost.
  - Quotas and idempotency keys hold only on this node.
Mail that was already replicated waits for a quorum, and so do bounces.
With a quorum, mail is replicated again at once. To end the mode early, run quorumta cluster survive --end.
`

type surviveCmd struct {
	cli.Target
	For    string `help:"How long the node may accept mail without a quorum, such as 12h or 3d. Repeat the command to change it." placeholder:"DURATION"`
	End    bool   `help:"End survival mode now. The node still delivers the mail that it has accepted."`
	Reason string `help:"Reason for the action, recorded in the audit log." placeholder:"TEXT"`
}

// Run starts or ends survival mode on the target node.
func (c *surviveCmd) Run(ctx context.Context, s cli.Streams) error {
	if c.End == (c.For != "") {
		return cli.UsageError{Text: "specify either --for with a duration, such as --for 3d, or --end"}
	}
	q := api.SurviveRequest{End: c.End, By: cli.CurrentUser(), Reason: c.Reason}
	if !c.End {
		duration, err := timeutil.ParseDuration(c.For)
		if err != nil {
			return cli.UsageError{Text: "--for " + c.For + ": " + err.Error()}
		}
		if duration < time.Second {
			return cli.UsageError{Text: "--for " + c.For + ": the duration must be at least 1s"}
		}
		q.LifeSeconds = int64(duration / time.Second)
	}
	request := cli.Request(api.ProcClusterSurvive, q)
	return cli.RunChangeQuery(ctx, &c.Target, s, request, func(r *api.SurviveResponse) error {
		printSurvival(s.Out, r)
		for _, warning := range r.Warnings {
			fmt.Fprintln(s.Err, "warning:", mail.Printable(warning))
		}
		return nil
	})
}

// printSurvival prints the state of a node after the command.
func printSurvival(w io.Writer, r *api.SurviveResponse) {
	switch {
	case r.Survival != nil:
		fmt.Fprintf(w, "%s is %s.\n%s", r.Node, mail.Printable(r.Survival.Summary()), survivalTerms)
		for _, address := range r.HeldAddresses {
			fmt.Fprintf(w, "%s holds the floating address %s.\n", r.Node, mail.Printable(address))
		}
		return
	case r.Changed:
		fmt.Fprintf(w, "%s has left survival mode.\n", r.Node)
	default:
		fmt.Fprintln(w, cli.UnchangedPrefix, r.Node, "is not in survival mode")
	}
	if r.FallbackMessages > 0 {
		fmt.Fprintf(w, "Keep its data directory until a quorum has taken over its fallback queue (messages: %d).\n", r.FallbackMessages)
	}
}

// describeSurvivors returns a status line for each node in survival mode.
func describeSurvivors(status *api.Status) (lines []string) {
	for _, n := range status.Nodes {
		if n.Survival != nil {
			lines = append(lines, mail.Printable(n.Name+" is "+n.Survival.Summary()+". Without a quorum, its new mail has one copy."))
		}
	}
	return lines
}

// surviveAdvice returns the clause that names the command for a cluster without a quorum, unless it has been run.
func surviveAdvice(status *api.Status) string {
	if status.IsSurviving() {
		return ""
	}
	return "; to keep mail flowing meanwhile, run quorumta cluster survive --for 3d"
}
