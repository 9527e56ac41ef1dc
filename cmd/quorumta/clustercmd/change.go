package clustercmd

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"quorumta/admin/api"
	"quorumta/cmd/quorumta/cli"
	"quorumta/config"
	"quorumta/mail"
)

// reasonFlag holds the flag that explains a change of the configuration.
type reasonFlag struct {
	Reason string `help:"Reason for the change, such as a commit. It is recorded with the version and in the audit log." placeholder:"TEXT"`
}

// change is a configuration that "quorumta apply", a push or a rollback sends and reports in the same way.
type change struct {
	target  *cli.Target
	client  *api.Client
	streams cli.Streams
	request api.PushRequest
	// shared is the source of the request's text, to which the positions in errors are mapped.
	shared config.Part

	// before is the status before the change. response is nil until the node has responded.
	before   *api.Status
	response *api.PushResponse
	// previewPrinted is set once the effects on mail have been printed.
	previewPrinted bool
	// breaksHop is set if a next hop that the change has altered does not work.
	breaksHop bool
	// undo is the advice on how to undo a harmful change that has been made.
	undo string
}

// printDiff prints how the configuration, which has this label, differs from the current one. A failure does not stop the
// change, which may be the repair.
func (c *change) printDiff(ctx context.Context, name string) {
	if c.target.JSON {
		return
	}
	d, err := c.client.DiffConfiguration(ctx, api.DiffRequest{Text: c.request.Text, Name: name})
	switch {
	case errors.Is(err, api.ErrDiffUnavailable): // the push is refused too
	case err != nil:
		fmt.Fprintln(c.streams.Err, "cannot show the changes:", mail.Printable(c.shared.MapPositions(err.Error())))
	default:
		fmt.Fprint(c.streams.Out, d.Diff)
	}
}

// push sends the request and prints the nodes' responses. It returns cli.ErrReported if the push was refused or rolled
// back, or if a reachable node has not applied it. finish must follow.
func (c *change) push(ctx context.Context) error {
	request := func(_ *api.Client, ctx context.Context) (*pushResult, error) {
		if err := c.submit(ctx, c.request); err != nil {
			return nil, err
		}
		if c.response.Pushed.Number != 0 && !c.request.Discard {
			c.response.Notes = append(c.response.Notes, c.judgeHops(ctx)...)
			c.adviseUndo(ctx)
		}
		addEdits(ctx, c.client, c.response)
		return &pushResult{c.response, pushEffect(c.before, c.response, c.request)}, nil
	}
	err := cli.RunChangeQuery(ctx, c.target, c.streams, request, func(*pushResult) error { return c.printResult() })
	if err == nil && !c.succeeded() {
		return cli.ErrReported
	}
	return err
}

// submit records the cluster's status, and then the response to q, which is the request or a check of it.
func (c *change) submit(ctx context.Context, q api.PushRequest) (err error) {
	c.before, err = c.client.Call(ctx, api.ProcClusterStatus, struct{}{})
	if err == nil {
		c.response, err = c.sendWithConsent(ctx, q, !c.request.CheckOnly)
	}
	return err
}

// isRefused reports whether the node has refused the change, or would do so.
func (c *change) isRefused() bool {
	return len(c.response.Questions) > 0 || c.response.HasObjections(&c.request)
}

// succeeded reports whether all reachable nodes run the configuration or, for a check, whether it would be stored.
func (c *change) succeeded() bool {
	q := &c.request
	hasFailed := func(n api.NodePushResult) bool {
		return (!n.Active && !n.Down && !q.CheckOnly) || (q.Interactive && n.Error != "")
	}
	rolledBack := c.response.Unconfirmed != nil && c.response.Unconfirmed.RollbackReason != ""
	return !c.isRefused() && !rolledBack && !slices.ContainsFunc(c.response.Nodes, hasFailed)
}

// printResult prints the response.
func (c *change) printResult() error {
	if len(c.response.Questions) == 0 {
		return printPushResult(c.streams, c.response, c.request)
	}
	printDiagnostics(c.streams, c.response)
	c.printPreview(c.response)
	if !passedValidation(c.response) { // an error, such as a misspelled key, may be the only cause of the questions
		listQuestions(c.streams, c.response.Questions)
		fmt.Fprintln(c.streams.Err, "nothing was changed; first resolve the objections above, and then see whether these questions remain")
		return nil
	}
	if c.response.HasObjections(&c.request) {
		fmt.Fprintln(c.streams.Err, "the objections above must be corrected or overridden too")
		fmt.Fprintln(c.streams.Err, stopsMailText)
	}
	printQuestions(c.streams, c.response.Questions)
	return nil
}

// finish prints the preview and ends with the undo. err is the result of the change so far. finish returns that, or
// cli.ErrReported if the change has broken a next hop.
func (c *change) finish(ctx context.Context, err error) error {
	if c.response == nil {
		return err
	}
	q := &c.request
	if !c.target.JSON {
		if err == nil && q.Text != "" && !q.CheckOnly && !q.Partial && hasQueuedMail(ctx, c.client) {
			fmt.Fprintln(c.streams.Out, "deferred mail keeps its retry schedule; if this change repairs its route, see quorumta queue retry")
		}
		c.printPreview(c.response)
		if files := c.response.Irreversible; len(files) > 0 {
			fmt.Fprintln(c.streams.Out, "no rollback can restore the previous content of", mail.Printable(strings.Join(files, ", ")))
		}
	}
	if c.breaksHop {
		state := "the change is in effect"
		if number := c.response.Pushed.Number; number != 0 {
			state = fmt.Sprintf("configuration %d is stored and in effect", number)
		}
		fmt.Fprintln(c.streams.Err, state+", but a next hop that it has altered has not passed its check, so mail may be waiting")
	}
	if c.undo != "" && (c.breaksHop || !c.target.JSON) {
		fmt.Fprintln(c.streams.Err, mail.Printable(c.undo))
	}
	if err == nil && c.breaksHop {
		return cli.ErrReported
	}
	return err
}

// printPreview prints the effects on mail in a response, unless that has been done.
func (c *change) printPreview(response *api.PushResponse) {
	impact := response.Preview
	if impact == nil || c.previewPrinted {
		return
	}
	c.previewPrinted = true
	unlisted := slices.DeleteFunc(slices.Clone(impact.Losses), func(loss string) bool { return slices.Contains(impact.Lines, loss) })
	for _, line := range slices.Concat(impact.Lines, unlisted) {
		fmt.Fprintln(c.streams.Out, "preview:", mail.Printable(line))
	}
}
