package clustering

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"quorumta/cmd/quorumta/console"
	"quorumta/internal/admin/api"
	"quorumta/internal/config/scope"
	"quorumta/mail"
)

// lossText says why a change needs consent.
const lossText = "mail that was delivered would be accepted, and then be lost, misdirected or exposed"

// errLosesMail refuses a change to which nobody has agreed.
var errLosesMail = errors.New("nothing was changed, because " + lossText + "; to proceed anyway, use --force")

// requireConsent returns an error if the push q would lose mail, unless it is forced or the user agrees on a terminal.
// It first validates q, so that one refusal lists all objections. Agreeing overrides none of the others, and ties q to
// the configuration that was previewed.
func (p *briefPreview) requireConsent(ctx context.Context, t *console.Target, s console.Streams, q *api.PushRequest, shared scope.Part) error {
	impact := p.answer.Impact
	if impact == nil || len(impact.Losses) == 0 || q.Force {
		return nil
	}
	if q.Check {
		fmt.Fprintln(s.Err, "this change needs your confirmation or --force, because "+lossText)
		return nil
	}
	status, err := p.client.Status(ctx)
	if err != nil {
		return err
	}
	check := *q
	check.Check = true
	done, err := p.client.Push(ctx, check)
	if err != nil {
		return err
	}
	mapOutput(done, shared)
	objects := slices.ContainsFunc(done.Nodes, func(n api.PushedNode) bool { return n.Invalid || n.StopsMail != "" })
	asks := !objects && !t.JSON && console.StdinIsTerminal()
	printDiagnostics(s, done)
	if t.JSON {
		err := console.PrintJSON(s.Out, &pushResult{done, console.Skipped("the configuration would lose mail"), impact})
		return errors.Join(errLosesMail, err)
	}
	p.printLines(s)
	for _, loss := range impact.Losses {
		if !slices.Contains(impact.Lines, loss) {
			fmt.Fprintln(s.Out, "preview:", mail.Printable(loss))
		}
	}
	switch {
	case objects:
		return errors.New("nothing was changed because of the objections above, and because " + lossText + "; correct the configuration, or use --force")
	case !asks:
		return errLosesMail
	}
	if agreed, err := console.Confirm(ctx, s.Err, "With this change, "+lossText+". Apply it anyway?"); err != nil {
		return err
	} else if !agreed {
		return errors.New("nothing was changed")
	}
	q.After = new(status.NewestConfiguration())
	return nil
}
