package clustercmd

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"quorumta/admin/api"
	"quorumta/cmd/quorumta/cli"
	"quorumta/config"
	"quorumta/mail"
)

// lossText says why a change needs consent.
const lossText = "some of your recent mail would have been lost, misdirected or exposed"

// errLosesMail refuses a change to which nobody has agreed.
var errLosesMail = errors.New("nothing was changed, because " + lossText + "; to proceed anyway, use --force")

// requireConsent returns an error if the push q would lose mail, unless it is forced or the user agrees on a terminal.
// It first validates q, so that one refusal lists all objections. Agreeing overrides none of the others, and ties q to
// the configuration that was previewed.
func (p *briefPreview) requireConsent(ctx context.Context, t *cli.Target, s cli.Streams, q *api.PushRequest, shared config.Part) error {
	impact := p.response.Impact
	if impact == nil || len(impact.Losses) == 0 || q.Force {
		return nil
	}
	if q.CheckOnly {
		fmt.Fprintln(s.Err, "this change needs your confirmation or --force, because "+lossText)
		return nil
	}
	status, err := p.client.Status(ctx)
	if err != nil {
		return err
	}
	check := *q
	check.CheckOnly = true
	validation, err := p.client.Push(ctx, check)
	if err != nil {
		return err
	}
	mapOutputPositions(validation, shared)
	hasObjections := slices.ContainsFunc(validation.Nodes, func(n api.NodePushResult) bool { return n.Invalid || n.StopsMail != "" })
	canPrompt := !hasObjections && !t.JSON && cli.StdinIsTerminal()
	printDiagnostics(s, validation)
	if t.JSON {
		err := cli.PrintJSON(s.Out, &pushResult{validation, cli.SkippedResult("the configuration would lose mail"), impact})
		return errors.Join(errLosesMail, err)
	}
	p.printLines(s)
	for _, loss := range impact.Losses {
		if !slices.Contains(impact.Lines, loss) {
			fmt.Fprintln(s.Out, "preview:", mail.Printable(loss))
		}
	}
	switch {
	case hasObjections:
		return errors.New("nothing was changed because of the objections above, and because " + lossText + "; correct the configuration, or use --force")
	case !canPrompt:
		return errLosesMail
	}
	if agreed, err := cli.Confirm(ctx, s.Err, "With this change, "+lossText+". Apply it anyway?"); err != nil {
		return err
	} else if !agreed {
		return errors.New("nothing was changed")
	}
	if q.ExpectedNumber == nil {
		q.ExpectedNumber = new(status.NewestConfiguration())
	}
	return nil
}
