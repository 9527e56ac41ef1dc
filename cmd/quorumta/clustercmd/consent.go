package clustercmd

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"quorumta/admin/api"
	"quorumta/cmd/quorumta/cli"
	"quorumta/internal/timeutil"
	"quorumta/mail"
)

// The time limits of the preview. No answer to a forced change depends on it.
const (
	previewTime       = time.Minute
	forcedPreviewTime = 2 * time.Second
)

// consentFlags holds the flags of the commands whose change can need consent.
type consentFlags struct {
	Accept      []string      `help:"Answer the question with this name, such as lose-mail, and no other. A refusal gives the name. Repeat the flag for several questions." placeholder:"NAME"`
	Force       bool          `help:"Answer all questions, and override all safety checks."`
	PreviewTime time.Duration `hidden:"" help:"Time limit for the preview of the latest mail. Default: 1m, or 2s with --force."`
}

// addTo adds the answers, and the request for a preview, to q.
func (f *consentFlags) addTo(q *api.PushRequest) error {
	for _, name := range strings.Fields(strings.Join(f.Accept, " ")) { // a script may pass an empty list
		if !slices.Contains(api.QuestionNames(), api.QuestionName(name)) {
			return cli.UsageError{Text: fmt.Sprintf("--accept %s: no question has this name; choose from %v", name, api.QuestionNames())}
		}
		q.Accept = append(q.Accept, api.QuestionName(name))
	}
	q.Force = f.Force
	switch {
	case f.PreviewTime != 0:
		q.PreviewMS = max(f.PreviewTime.Milliseconds(), 1)
	case f.Force:
		q.PreviewMS = forcedPreviewTime.Milliseconds()
	default:
		q.PreviewMS = previewTime.Milliseconds()
	}
	return nil
}

// sendWithConsent sends q. If only questions stop the change and mayAsk is set, it asks them on a terminal, and sends q
// again with the answers, which hold only for the configuration that was previewed.
func (c *change) sendWithConsent(ctx context.Context, q api.PushRequest, mayAsk bool) (*api.PushResponse, error) {
	asked, err := c.send(ctx, q)
	if err != nil || len(asked.Questions) == 0 || asked.HasObjections(&q) || !mayAsk || c.target.JSON || !cli.StdinIsTerminal() {
		return asked, err
	}
	c.printPreview(asked)
	q.Accept = append(slices.Clone(q.Accept), api.QuestionNoPreview)
	q.PreviewMS = 1 // the user has seen the preview
	for _, question := range asked.Questions {
		agreed, err := cli.Confirm(ctx, c.streams.Err, fmt.Sprintf("[%s] With this change, %s. Apply it anyway?", question.Name, mail.Printable(question.Text)))
		if err != nil {
			return nil, err
		}
		if !agreed {
			return nil, errors.New("nothing was changed")
		}
		q.Accept = append(q.Accept, question.Name)
	}
	if q.ExpectedNumber == nil {
		q.ExpectedNumber = new(c.before.NewestConfiguration())
	}
	done, err := c.send(ctx, q)
	if err == nil {
		done.Preview = asked.Preview
	}
	return done, err
}

// send sends q, and reports the progress while it waits.
func (c *change) send(ctx context.Context, q api.PushRequest) (*api.PushResponse, error) {
	waiting, stop := context.WithCancel(ctx)
	var reporter sync.WaitGroup
	defer reporter.Wait()
	defer stop()
	reporter.Go(func() { c.reportProgress(waiting, time.Duration(q.PreviewMS)*time.Millisecond) })
	response, err := c.client.Call(ctx, api.ProcConfigurationPush, q)
	if errors.Is(err, api.ErrUnsupportedOption) {
		response, err = c.sendToOlderNode(ctx, q)
	}
	if err == nil {
		mapOutputPositions(response, c.shared)
	}
	return response, err
}

// reportProgress says periodically what the command is waiting for, until ctx ends. limit is that of the preview.
func (c *change) reportProgress(ctx context.Context, limit time.Duration) {
	for start := time.Now(); timeutil.Sleep(ctx, progressInterval); {
		activity := "waiting for the cluster"
		if preview := c.runningPreview(ctx); preview != nil {
			activity = fmt.Sprint("previewing the change, for at most ", limit)
			if preview.ReplayedUntil != nil {
				activity += "; replayed mail up to " + preview.ReplayedUntil.Local().Format(time.DateTime)
			}
		}
		if ctx.Err() == nil {
			fmt.Fprintf(c.streams.Err, "after %s, still %s\n", time.Since(start).Round(time.Second), activity)
		}
	}
}

// runningPreview returns the progress of the preview, or nil if no node reports one in time.
func (c *change) runningPreview(ctx context.Context) *api.PreviewPart {
	ctx, cancel := context.WithTimeout(ctx, progressInterval)
	defer cancel()
	status, err := c.client.Call(ctx, api.ProcClusterStatus, struct{}{})
	if err != nil {
		return nil
	}
	for _, n := range status.Nodes {
		if n.Configuration != nil && n.Configuration.Preview != nil {
			return n.Configuration.Preview
		}
	}
	return nil
}

// sendToOlderNode sends q to a node of the latest release, which previews a change only in a separate request, and knows
// no names of questions.
func (c *change) sendToOlderNode(ctx context.Context, q api.PushRequest) (*api.PushResponse, error) {
	var impact *api.Impact
	if q.Text != "" && !q.Partial {
		response, err := c.client.Call(ctx, api.ProcConfigurationImpact, api.ImpactRequest{Text: q.Text, TimeLimitMS: q.PreviewMS})
		if err != nil {
			impact = api.UnknownImpact(err, strings.Contains(err.Error(), api.ErrImpactTimeout.Error()))
		} else if response.Impact != nil {
			impact = response.Impact
			impact.Unfinished = strings.Contains(strings.Join(impact.Lines, "\n"), "time ran out")
		}
	}
	questions := slices.DeleteFunc(impact.Questions(), func(x api.Question) bool { return q.Accepts(x.Name) })
	q.CheckOnly = q.CheckOnly || len(questions) > 0
	q.Accept = nil
	q.PreviewMS = 0
	response, err := c.client.Call(ctx, api.ProcConfigurationPush, q)
	if err == nil && (len(questions) > 0 || passedValidation(response)) {
		response.Questions = questions
		response.Preview = impact
	}
	return response, err
}

// listQuestions prints questions, and returns their names.
func listQuestions(s cli.Streams, questions []api.Question) (names []api.QuestionName) {
	for _, question := range questions {
		fmt.Fprintf(s.Err, "[%s] with this change, %s\n", question.Name, mail.Printable(question.Text))
		names = append(names, question.Name)
	}
	return names
}

// printQuestions prints the questions that have stopped a change, and says how to answer them.
func printQuestions(s cli.Streams, questions []api.Question) {
	if names := listQuestions(s, questions); len(names) > 0 {
		fmt.Fprintln(s.Err, "nothing was changed, because this change needs your confirmation; to proceed anyway,", api.ConsentAdvice(names...))
	}
}
