package clustering

import (
	"context"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"time"

	"quorumta/cmd/quorumta/console"
	"quorumta/internal/admin/api"
)

// briefPreview reports what an apply does to the latest mail. Its failures never stop the apply, and its requests
// share one time limit.
type briefPreview struct {
	client *api.Client
	// main is the absolute path of the configuration file.
	main     string
	timeLeft time.Duration
	// answer.Impact is nil if there is nothing to report.
	answer api.ImpactAnswer
	// valid is set once the nodes have validated the change.
	valid bool
	// undoAdvice is set once a harmful change has been applied.
	undoAdvice string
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
	answer, err := p.client.Impact(ctx, api.ImpactRequest{
		Text: q.Text, Milliseconds: replayTime.Milliseconds(), SaveUndo: !q.Check && q.ConfirmSeconds == 0,
	})
	p.timeLeft -= time.Since(start)
	switch {
	case err == nil:
		p.answer = *answer
	case !sameSettings:
		if p.timeLeft <= 0 {
			err = api.ErrImpactTimeout
		}
		p.answer.Impact = &api.Impact{Lines: []string{"the effect on recent mail is unknown: " + err.Error()}}
	}
}

// afterPush returns the report on a push, given its response, or nil if there is none.
func (p *briefPreview) afterPush(ctx context.Context, done *api.PushAnswer) *api.Impact {
	p.valid = !slices.ContainsFunc(done.Nodes, func(n api.PushedNode) bool { return n.Invalid })
	switch {
	case !p.valid:
		return nil
	case !p.isHarmful() || done.Pushed.Number == 0 || done.ReplacedBy != nil:
	case done.Unconfirmed == nil && p.answer.Version != 0:
		p.adviseUndo(ctx, fmt.Sprint("quorumta cluster config rollback ", p.answer.Version), api.PushRequest{Number: p.answer.Version})
	case done.Unconfirmed == nil:
		p.adviseUndoFile(ctx, "quorumta cluster config push "+quoteWord(p.answer.UndoFile))
	case done.Unconfirmed.RollbackReason == "":
		p.setUndo("quorumta cluster config rollback", "")
	}
	return p.answer.Impact
}

// afterReload returns the report on a change that a standalone node has loaded, or nil if there is none.
func (p *briefPreview) afterReload(ctx context.Context) *api.Impact {
	p.valid = true
	if p.isHarmful() {
		p.adviseUndoFile(ctx, fmt.Sprintf("cp %s %s && quorumta apply", quoteWord(p.answer.UndoFile), quoteWord(p.main)))
	}
	return p.answer.Impact
}

// isHarmful reports whether the change needs an undo.
func (p *briefPreview) isHarmful() bool { return p.answer.Impact != nil && p.answer.Impact.Harmful }

// adviseUndoFile is like adviseUndo, for a command that applies the settings that the node has saved.
func (p *briefPreview) adviseUndoFile(ctx context.Context, command string) {
	if p.answer.UndoFile == "" {
		p.undoAdvice = "to undo this change, reverse your edit and run quorumta apply; the previous settings could not be saved: " + p.answer.UndoError
		return
	}
	text, _, err := readConfig(p.answer.UndoFile)
	if err != nil { // this user may not read the node's files
		p.setUndo(command, "")
		return
	}
	p.adviseUndo(ctx, command, api.PushRequest{Text: text})
}

// adviseUndo records the command that undoes the change by pushing q, with the flag that the safety checks require.
// If time runs out, the command itself will name that flag.
func (p *briefPreview) adviseUndo(ctx context.Context, command string, q api.PushRequest) {
	ctx, cancel := context.WithTimeout(ctx, p.timeLeft)
	defer cancel()
	q.Check = true
	q.By = console.Whoami()
	passes := func(q api.PushRequest) bool {
		done, err := p.client.Push(ctx, q)
		return err == nil && !slices.ContainsFunc(done.Nodes, func(n api.PushedNode) bool { return n.Invalid || (n.StopsMail != "" && !q.Force) })
	}
	keepingUsers, forced := q, q
	keepingUsers.KeepUsers = true
	forced.Force = true
	switch {
	case passes(q):
		p.setUndo(command, "")
	case q.Number != 0 && passes(keepingUsers):
		p.setUndo(command+" --keep-users", ", except for its changes to users")
	case passes(forced):
		p.setUndo(command+" --force", " despite a safety check, which states its objection if you omit --force")
	default:
		p.setUndo(command, "")
	}
}

// setUndo records the command that undoes the change. caveat follows "to undo this change".
func (p *briefPreview) setUndo(command, caveat string) {
	if p.main != console.DefaultConfig {
		command += " --config " + quoteWord(p.main)
	}
	p.answer.Impact.Undo = command
	p.undoAdvice = "to undo this change" + caveat + ", run: " + command
}

// print prints the report, if there is one, and ends with the undo.
func (p *briefPreview) print(s console.Streams) {
	if !p.valid || p.answer.Impact == nil {
		return
	}
	for _, line := range p.answer.Impact.Lines {
		fmt.Fprintln(s.Out, "preview:", console.OneLine(line))
	}
	if p.undoAdvice != "" {
		fmt.Fprintln(s.Err, console.OneLine(p.undoAdvice))
	}
}

// plainWord matches the words that a shell takes literally.
var plainWord = regexp.MustCompile(`^[\w./@%+:,-]+$`)

// quoteWord returns text as one word of a shell command.
func quoteWord(text string) string {
	if plainWord.MatchString(text) {
		return text
	}
	return "'" + strings.ReplaceAll(text, "'", `'\''`) + "'"
}
