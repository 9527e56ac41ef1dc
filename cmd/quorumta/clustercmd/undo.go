package clustercmd

import (
	"cmp"
	"context"
	"fmt"
	"regexp"
	"strings"
	"time"

	"quorumta/admin/api"
	"quorumta/cmd/quorumta/cli"
	"quorumta/internal/textutil"
)

// undoCheckTime limits the check whether an undo needs --keep-users. Without it, the rollback itself names that flag.
const undoCheckTime = 10 * time.Second

// needsUndo reports whether the change harms mail, or has broken a next hop.
func (c *change) needsUndo() bool {
	return c.breaksHop || (c.response.Preview != nil && c.response.Preview.Harmful)
}

// adviseUndo records how to undo a stored change that needs it. It never advises returning to a version that a rollback has replaced.
func (c *change) adviseUndo(ctx context.Context) {
	const rollback = "quorumta cluster config rollback"
	done := c.response
	switch {
	case !c.needsUndo() || done.ReplacedBy != nil || c.request.Number != 0:
	case done.Unconfirmed != nil:
		if done.Unconfirmed.RollbackReason == "" {
			c.setUndo(rollback, "")
		}
	case done.Previous == 0:
		c.undo = "to undo this change, reverse your edits and apply them; no earlier version is stored"
	case c.needsKeepUsers(ctx, done.Previous):
		c.setUndo(fmt.Sprint(rollback, " ", done.Previous, " --keep-users"), ", except for its changes to users")
	default:
		c.setUndo(fmt.Sprint(rollback, " ", done.Previous), "")
	}
}

// adviseReversal records how to undo a change that a standalone node has loaded, if it needs that.
func (c *change) adviseReversal() {
	if c.needsUndo() {
		files := cmp.Or(strings.Join(c.response.Edited, ", "), "the files")
		c.undo = "to undo this change, reverse your edits to " + files + ", and run quorumta apply" + targetFlags(c.target)
	}
}

// needsKeepUsers reports whether a rollback to the numbered version passes only with --keep-users.
func (c *change) needsKeepUsers(ctx context.Context, number uint64) bool {
	ctx, cancel := context.WithTimeout(ctx, undoCheckTime)
	defer cancel()
	passes := func(keepUsers bool) bool {
		q := api.PushRequest{Number: number, CheckOnly: true, KeepUsers: keepUsers, By: cli.CurrentUser()}
		done, err := c.client.Call(ctx, api.ProcConfigurationPush, q)
		return err == nil && !done.HasObjections(&q)
	}
	return !passes(false) && passes(true)
}

// setUndo records the command that undoes the change. caveat follows "to undo this change".
func (c *change) setUndo(command, caveat string) {
	if files := c.response.Irreversible; len(files) > 0 {
		caveat += ", except for the edits to " + strings.Join(files, ", ")
	}
	command += targetFlags(c.target)
	if c.response.Preview != nil {
		c.response.Preview.Undo = command
	}
	c.undo = "to undo this change" + caveat + ", run: " + command
}

// targetFlags returns the flags that select the node of t in a printed command, each after a space.
func targetFlags(t *cli.Target) (flags string) {
	for _, flag := range [][2]string{{"config", t.Config}, {"admin", t.Admin}, {"credentials", t.Credentials}} {
		if flag[1] != "" && flag[1] != cli.DefaultConfig {
			flags += " --" + flag[0] + " " + quoteWord(flag[1])
		}
	}
	return flags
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
