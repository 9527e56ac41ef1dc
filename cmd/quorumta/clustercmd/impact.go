package clustercmd

import (
	"cmp"
	"context"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"time"

	"quorumta/admin/api"
	"quorumta/cmd/quorumta/cli"
	"quorumta/internal/textutil"
	"quorumta/mail"
)

// previewTimeFlag holds the flag of the commands that preview a change.
type previewTimeFlag struct {
	PreviewTime time.Duration `hidden:"" default:"2s" help:"Time limit for the preview of the latest mail."`
}

// briefPreview reports what an apply or push does to the latest mail. Its failures never stop the change, and its
// requests share one time limit.
type briefPreview struct {
	client *api.Client
	// flags selects the node in a printed command. It is "", or starts with a space.
	flags    string
	timeLeft time.Duration
	// answer.Impact is nil if there is nothing to report.
	response api.ImpactResponse
	// valid is set once the nodes have validated the change, and printed once its effects have been printed.
	valid, printed bool
	// Once the change has been applied, irreversible names the edited files that no rollback restores, and undo is the
	// advice that names the command for the rest of a harmful change.
	irreversible []string
	undo         string
}

// configFlag returns the flag that selects the configuration file at path, as for briefPreview.flags.
func configFlag(path string) string {
	if path == "" || path == cli.DefaultConfig {
		return ""
	}
	return " --config " + quoteWord(path)
}

// run previews the push q. sameSettings means that the cluster-wide settings are known to be unchanged.
func (p *briefPreview) run(ctx context.Context, q api.PushRequest, sameSettings bool) {
	if sameSettings && q.Partial {
		return
	}
	start := time.Now()
	ctx, cancel := context.WithTimeout(ctx, p.timeLeft)
	defer cancel()
	replayTime := p.timeLeft * 3 / 4 // the rest is for the response and for checking the undo
	response, err := p.client.Impact(ctx, api.ImpactRequest{Text: q.Text, TimeLimitMS: replayTime.Milliseconds()})
	p.timeLeft -= time.Since(start)
	switch {
	case err == nil:
		p.response = *response
	case !sameSettings:
		if p.timeLeft <= 0 {
			err = api.ErrImpactTimeout
		}
		p.response.Impact = &api.Impact{Lines: []string{"the effect on recent mail is unknown: " + err.Error()}}
	}
}

// afterPush returns the report on a push, given its response, or nil if there is none. If the push is harmful, it also
// records the advice on how to undo it.
func (p *briefPreview) afterPush(ctx context.Context, response *api.PushResponse) *api.Impact {
	p.valid = passedValidation(response)
	p.irreversible = response.Irreversible
	previous := cmp.Or(response.Previous, p.response.Version) // older nodes omit the first
	switch {
	case !p.valid:
		return nil
	case !p.isHarmful() || response.Pushed.Number == 0 || response.ReplacedBy != nil:
	case response.Unconfirmed == nil && previous != 0:
		p.adviseUndo(ctx, fmt.Sprint("quorumta cluster config rollback ", previous), api.PushRequest{Number: previous})
	case response.Unconfirmed == nil:
		p.undo = "to undo this change, reverse your edits and apply them; no earlier version is stored"
	case response.Unconfirmed.RollbackReason == "":
		p.setUndo("quorumta cluster config rollback", "")
	}
	return p.response.Impact
}

// passedValidation reports whether no node has found an error.
func passedValidation(response *api.PushResponse) bool {
	return !slices.ContainsFunc(response.Nodes, func(n api.NodePushResult) bool { return n.Invalid })
}

// afterReload returns the report on a change that a standalone node has loaded, or nil if there is none. edited lists
// the files that make up the change.
func (p *briefPreview) afterReload(edited []string) *api.Impact {
	p.valid = true
	p.irreversible = edited
	if p.isHarmful() {
		p.undo = "to undo this change, reverse your edits to " + cmp.Or(strings.Join(edited, ", "), "the files") + ", and run quorumta apply" + p.flags
	}
	return p.response.Impact
}

// isHarmful reports whether the change needs an undo.
func (p *briefPreview) isHarmful() bool { return p.response.Impact != nil && p.response.Impact.Harmful }

// adviseUndo records the command that undoes the change by pushing q, with the flag that the safety checks require.
// If time runs out, the command itself will name that flag.
func (p *briefPreview) adviseUndo(ctx context.Context, command string, q api.PushRequest) {
	ctx, cancel := context.WithTimeout(ctx, p.timeLeft)
	defer cancel()
	q.CheckOnly = true
	q.By = cli.CurrentUser()
	passes := func(q api.PushRequest) bool {
		done, err := p.client.Push(ctx, q)
		return err == nil && !slices.ContainsFunc(done.Nodes, func(n api.NodePushResult) bool { return n.Invalid || (n.StopsMail != "" && !q.Force) })
	}
	keepingUsers := q
	forced := q
	keepingUsers.KeepUsers = true
	forced.Force = true
	switch {
	case passes(q):
		p.setUndo(command, "")
	case passes(keepingUsers):
		p.setUndo(command+" --keep-users", ", except for its changes to users")
	case passes(forced):
		p.setUndo(command+" --force", " despite a safety check, which states its objection if you omit --force")
	default:
		p.setUndo(command, "")
	}
}

// setUndo records the command that undoes the change. caveat follows "to undo this change".
func (p *briefPreview) setUndo(command, caveat string) {
	if len(p.irreversible) > 0 {
		caveat += ", except for the edits to " + strings.Join(p.irreversible, ", ")
	}
	p.response.Impact.Undo = command + p.flags
	p.undo = "to undo this change" + caveat + ", run: " + p.response.Impact.Undo
}

// print prints the report, if there is one, and ends with the undo.
func (p *briefPreview) print(s cli.Streams) {
	if !p.valid {
		return
	}
	p.printLines(s)
	if len(p.irreversible) > 0 {
		fmt.Fprintln(s.Out, "no rollback can restore the previous content of", mail.Printable(strings.Join(p.irreversible, ", ")))
	}
	if p.undo != "" {
		fmt.Fprintln(s.Err, mail.Printable(p.undo))
	}
}

// printLines prints the effects on mail, unless that has been done.
func (p *briefPreview) printLines(s cli.Streams) {
	if p.response.Impact == nil || p.printed {
		return
	}
	p.printed = true
	for _, line := range p.response.Impact.Lines {
		fmt.Fprintln(s.Out, "preview:", mail.Printable(line))
	}
}

// plainWord matches the words that a shell takes literally.
var plainWord = regexp.MustCompile(`^[\w./@%+:,-]+$`)

// quoteWord returns text as one word of a shell command.
func quoteWord(text string) string {
	if plainWord.MatchString(text) {
		return text
	}
	return textutil.ShellQuote(text)
}
