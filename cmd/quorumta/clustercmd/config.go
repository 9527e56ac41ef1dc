package clustercmd

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"text/tabwriter"
	"time"

	"quorumta/admin/api"
	"quorumta/cmd/quorumta/cli"
	"quorumta/cmd/quorumta/configcmd"
	"quorumta/config"
	"quorumta/config/store"
	"quorumta/internal/timeutil"
	"quorumta/mail"
	"quorumta/toolchain/compile"
)

type configCmd struct {
	Push     pushCmd                 `cmd:"" help:"Replace the configuration of all nodes with a file or directory, such as a checkout. For edits on a node, use quorumta apply." example:"quorumta cluster config push mail --confirm 10m"`
	List     listCmd                 `cmd:"" help:"List the stored configurations, what each changed and why, and which nodes use it."`
	Show     showCmd                 `cmd:"" help:"Print a configuration that was pushed to the cluster. Secrets are hidden." example:"quorumta cluster config show 12"`
	Export   configcmd.ExportCommand `cmd:"" help:"Copy this node's configuration, with its current users, keys and tables, to a new directory that you can edit and push." example:"quorumta cluster config export mail"`
	Diff     diffCmd                 `cmd:"" help:"Compare a file or directory with the current configuration. Add --since to preview how the changes would affect mail." example:"quorumta cluster config diff mail --since 24h"`
	Confirm  confirmCmd              `cmd:"" help:"Confirm a pushed configuration and cancel its automatic rollback." example:"quorumta cluster config confirm"`
	Rollback rollbackCmd             `cmd:"" help:"Roll back all nodes to an earlier configuration." example:"quorumta cluster config rollback\nquorumta cluster config rollback 12"`
}

type pushCmd struct {
	cli.Target
	File      string `arg:"" help:"Configuration file to push, or a directory with quorumta.yaml and the keys and tables that it refers to by relative paths (at most 200 MB in 5,000 files). The cluster keeps the secrets that the directory lacks. Node-specific settings are ignored." type:"path"`
	Check     bool   `help:"Show the changes and validate them on all nodes, but apply nothing."`
	KeepUsers bool   `help:"Keep the cluster's current password files and API keys."`
	Confirm   string `help:"Roll back automatically unless you run \"cluster config confirm\" within this time, such as 10m. The rollback happens sooner if the cluster rejects or defers much more mail than the last hour's traffic predicts." placeholder:"DURATION"`
	reasonFlag
	consentFlags
}

// Run pushes the cluster-wide part of a configuration file to all nodes.
func (c *pushCmd) Run(ctx context.Context, s cli.Streams) error {
	seconds, err := parseConfirm(c.Confirm)
	if err != nil {
		return err
	}
	q := api.PushRequest{CheckOnly: c.Check, KeepUsers: c.KeepUsers, By: cli.CurrentUser(), Reason: c.Reason, ConfirmSeconds: seconds}
	if err := c.addTo(&q); err != nil {
		return err
	}
	base, err := c.readBase(q.Accepts(api.QuestionStaleDirectory))
	if err != nil {
		return err
	}
	q.BaseDigests = base.Digests
	q.FromNodeDirectory = base.Own
	shared, err := prepareConfig(ctx, &c.Target, s, c.File, &q)
	if err == nil {
		err = compile.RejectRedacted(shared.Text)
	}
	if err != nil {
		return err
	}
	client, err := c.Dial()
	if err != nil {
		return err
	}
	defer client.Close()
	edit := &change{target: &c.Target, client: client, streams: s, request: q, shared: shared}
	edit.printDiff(ctx, c.File)
	err = edit.push(ctx)
	if done := edit.response; done != nil && done.Pushed.Number != 0 && !c.KeepUsers { // otherwise the directory lacks the kept users
		if err := base.Record(done.Pushed.Digest); err != nil {
			fmt.Fprintln(s.Err, "the next push of this directory will need --accept stale-directory:", err)
		}
	}
	return edit.finish(ctx, err)
}

// readBase returns the base of the pushed directory. A single file has one only if it is a directory's main file.
func (c *pushCmd) readBase(acceptsStale bool) (configcmd.Base, error) {
	mainPath := c.File
	if info, err := os.Stat(mainPath); err == nil && info.IsDir() {
		mainPath = filepath.Join(mainPath, store.MainFile)
	}
	if filepath.Base(mainPath) != store.MainFile {
		return configcmd.Base{}, nil
	}
	base, err := configcmd.ReadBase(mainPath)
	if err == nil && !acceptsStale {
		err = base.Check()
	}
	return base, err
}

// parseConfirm returns the value of --confirm in seconds, or 0 if it is "".
func parseConfirm(text string) (int64, error) {
	if text == "" {
		return 0, nil
	}
	timeout, err := timeutil.ParseDuration(text)
	if err != nil || timeout < time.Second {
		return 0, cli.UsageError{Text: "--confirm " + text + ": expected a duration of at least 1s, such as 10m"}
	}
	return int64(timeout / time.Second), nil
}

// readConfig reads a configuration file. text is the form to send to a node: the shared part, so that positions
// in errors refer to it, followed by the node-specific part, so that the node can name changes to it.
func readConfig(path string) (text string, shared config.Part, err error) {
	node, shared, err := config.ReadParts(nil, path)
	return string(shared.Text) + string(node.Text), shared, err
}

type rollbackCmd struct {
	cli.Target
	Number    uint64 `arg:"" optional:"" help:"Number of the configuration to roll back to, as shown by \"cluster config list\". Default: undo the latest push, unless it has already been rolled back."`
	KeepUsers bool   `help:"Keep the current password files and API keys. This does not apply to the rollback of a trial."`
	consentFlags
}

// Run rolls back to an earlier configuration. Without a number, it undoes the latest push.
func (c *rollbackCmd) Run(ctx context.Context, s cli.Streams) error {
	q := api.PushRequest{KeepUsers: c.KeepUsers, By: cli.CurrentUser()}
	if err := c.addTo(&q); err != nil {
		return err
	}
	client, err := c.Dial()
	if err != nil {
		return err
	}
	defer client.Close()
	if c.Number == 0 {
		status, err := client.Call(ctx, api.ProcClusterStatus, struct{}{})
		if err != nil {
			return err
		}
		var reject bool
		c.Number, reject, err = api.PlanRollback(status.Configurations, status.Unconfirmed)
		if err != nil {
			return err
		}
		if reject {
			return confirm(ctx, &c.Target, s, api.ConfirmRequest{Number: c.Number, Rollback: true, By: cli.CurrentUser()})
		}
	}
	q.Number = c.Number
	done, err := push(ctx, &c.Target, s, q)
	if err == nil && !c.JSON && !done.Unchanged {
		c.printUndone(ctx, client, s.Out, done.Pushed.Number)
	}
	return err
}

// printUndone describes the configurations between c.Number and the rollback, which has the number stored.
func (c *rollbackCmd) printUndone(ctx context.Context, client *api.Client, w io.Writer, stored uint64) {
	status, err := client.Call(ctx, api.ProcClusterStatus, struct{}{})
	if err != nil {
		return // cluster config list shows them too
	}
	for _, p := range slices.Backward(status.Configurations) {
		if p.Number <= c.Number || p.Number >= stored {
			continue
		}
		line := fmt.Sprintf("undid configuration %d by %s (%s)", p.Number, p.By, cmp.Or(p.Changes, "changes unknown"))
		if c.KeepUsers {
			line += ", except for any changes to users"
		}
		fmt.Fprintln(w, mail.Printable(line))
	}
}

// mapOutputPositions applies shared.MapPositions to the output of all nodes.
func mapOutputPositions(response *api.PushResponse, shared config.Part) {
	for _, n := range response.Nodes {
		for i, line := range n.Output {
			n.Output[i] = shared.MapPositions(line)
		}
	}
}

// push makes a change that has no text of its own, and reports it. The response is nil if there was none.
func push(ctx context.Context, t *cli.Target, s cli.Streams, q api.PushRequest) (*api.PushResponse, error) {
	client, err := t.Dial()
	if err != nil {
		return nil, err
	}
	defer client.Close()
	c := &change{target: t, client: client, streams: s, request: q}
	err = c.finish(ctx, c.push(ctx))
	return c.response, err
}

// addEdits adds to a response the edits that the nodes have kept or saved.
func addEdits(ctx context.Context, client *api.Client, response *api.PushResponse) {
	status, err := client.Call(ctx, api.ProcClusterStatus, struct{}{})
	if err != nil {
		return // cluster status lists them too
	}
	for _, n := range status.Nodes {
		if i := slices.IndexFunc(response.Nodes, func(x api.NodePushResult) bool { return x.Name == n.Name && x.Active }); i >= 0 && n.Configuration != nil {
			response.Nodes[i].Output = append(response.Nodes[i].Output, n.Configuration.Warnings()...)
			if len(n.Configuration.SavedEdits) > 0 {
				response.Nodes[i].Output = append(response.Nodes[i].Output, replacedEditsText)
			}
		}
	}
}

// replacedEditsText follows the list of a node's saved edits.
const replacedEditsText = "saved edits are NOT IN EFFECT; if you still want one, repeat it in the current file and run quorumta apply"

// stopsMailText explains the refusal of a configuration that accepts no mail.
const stopsMailText = "nothing was changed because this configuration would stop all mail; to proceed anyway, use --accept stop-all-mail or --force"

// pushResult is the output of "cluster config push --json".
type pushResult struct {
	*api.PushResponse
	cli.ChangeResult
}

// passedValidation reports whether no node has found an error.
func passedValidation(response *api.PushResponse) bool {
	return !slices.ContainsFunc(response.Nodes, func(n api.NodePushResult) bool { return n.Invalid })
}

// pushEffect returns the counts for the response to q. before is as in pushChanged.
func pushEffect(before *api.Status, response *api.PushResponse, q api.PushRequest) cli.ChangeResult {
	switch {
	case len(response.Questions) > 0:
		return cli.SkippedResult("the configuration needs consent")
	case !passedValidation(response):
		return cli.SkippedResult("the configuration is invalid")
	case q.CheckOnly:
		return cli.SkippedResult("the configuration was only validated")
	case q.Discard && !response.Unchanged:
		return cli.ResultIfChanged(true)
	case response.Pushed.Number == 0 && !response.Unchanged:
		return cli.SkippedResult("the configuration was rejected")
	}
	return cli.ResultIfChanged(pushChanged(before, response))
}

// pushChanged reports whether a push has stored a configuration, or may have overwritten a node's edits. before
// is the status before the push.
func pushChanged(before *api.Status, response *api.PushResponse) bool {
	if !response.Unchanged {
		return response.Pushed.Number != 0
	}
	return slices.ContainsFunc(before.Nodes, func(n api.Node) bool {
		c := n.Configuration
		return n.Alive && (c == nil || c.Digest != response.Pushed.Digest || c.ReloadPending)
	})
}

// printDiagnostics prints each distinct diagnostic from the nodes once, followed by the notes.
func printDiagnostics(s cli.Streams, response *api.PushResponse) {
	var lines []string
	by := map[string][]string{}
	for _, n := range response.Nodes {
		output := n.Output
		if n.Error != "" {
			output = append(output, n.Error)
		}
		for _, line := range output {
			if by[line] == nil {
				lines = append(lines, line)
			}
			by[line] = append(by[line], n.Name)
		}
	}
	for _, line := range lines {
		fmt.Fprintf(s.Err, "%s (%s)\n", line, strings.Join(by[line], ", "))
	}
	printNotes(s, response.Notes)
}

// printPushResult prints the diagnostics and the outcome of a push.
func printPushResult(s cli.Streams, response *api.PushResponse, q api.PushRequest) error {
	printDiagnostics(s, response)
	invalid := !passedValidation(response)
	switch {
	case invalid && len(response.LoadedEdits) > 0:
		fmt.Fprintf(s.Err, "the other nodes are unchanged because of the errors above, but this node already uses its edited %s, except for any invalid lines; correct the errors or run quorumta apply --discard\n",
			mail.Printable(abbreviatePaths(response.LoadedEdits)))
		return nil
	case invalid && q.Interactive:
		fmt.Fprintln(s.Err, "nothing was applied because of the errors above; correct them or run quorumta apply --discard")
		return nil
	case invalid:
		fmt.Fprintln(s.Err, "the push was rejected because of the errors above; all nodes keep their current configuration")
		return nil
	case response.HasObjections(&q): // the diagnostics give the reason
		fmt.Fprintln(s.Err, stopsMailText)
		return nil
	case q.CheckOnly:
		_, err := fmt.Fprintln(s.Out, "the configuration is valid on all nodes that responded; nothing was changed")
		return err
	case response.Unconfirmed != nil && response.Unconfirmed.RollbackReason != "":
		fmt.Fprintln(s.Err, describeUnconfirmed(response.Unconfirmed))
		return nil
	case response.ReplacedBy != nil:
		fmt.Fprintf(s.Err, "configuration %d was stored, but configuration %d (%s) has already replaced it; review it with quorumta cluster config show\n",
			response.Pushed.Number, response.ReplacedBy.Number, mail.Printable(response.ReplacedBy.By))
		return nil
	case response.Unconfirmed != nil:
		defer fmt.Fprintln(s.Out, describeUnconfirmed(response.Unconfirmed))
	}
	if response.Unchanged && !q.Discard {
		fmt.Fprintf(s.Out, "the cluster-wide settings are the same as in configuration %d, so nothing new was stored\n", response.Pushed.Number)
	}
	for _, n := range response.Nodes {
		switch {
		case n.Down && response.Unchanged:
			fmt.Fprintf(s.Err, "%s is not responding; if its file was edited locally, repeat this command when it returns\n", n.Name)
		case n.Active && response.Pushed.Number == 0:
			fmt.Fprintf(s.Out, "%s has set its rejected edits aside\n", n.Name)
		case n.Active:
			fmt.Fprintf(s.Out, "%s runs configuration %d\n", n.Name, response.Pushed.Number)
		case n.Down:
			fmt.Fprintf(s.Err, "%s is not responding; it will apply the configuration when it returns\n", n.Name)
		default:
			fmt.Fprintf(s.Err, "%s has not applied the configuration yet and will keep trying; see quorumta cluster status\n", n.Name)
		}
	}
	return nil
}

type listCmd struct {
	cli.Target
}

// Run lists the pushed configurations, newest first.
func (c *listCmd) Run(ctx context.Context, s cli.Streams) error {
	request := cli.Request(api.ProcClusterStatus, struct{}{})
	return cli.RunQuery(ctx, &c.Target, s, request, func(status *api.Status) error { return printConfigurations(s, status) })
}

// printConfigurations prints the configuration history, with a warning if the node cannot know that it is current.
func printConfigurations(s cli.Streams, status *api.Status) error {
	if status.Control.Leader == "" {
		fmt.Fprintln(s.Err, "this node has no contact with a quorum, so the list may lack later pushes, confirmations and rollbacks")
	}
	w := tabwriter.NewWriter(s.Out, 0, 8, 2, ' ', 0)
	hasReasons := slices.ContainsFunc(status.Configurations, func(p api.StoredConfiguration) bool { return p.Reason != "" })
	printRow := func(row, reason string) {
		if hasReasons {
			row += "\t" + reason
		}
		fmt.Fprintln(w, row)
	}
	printRow("NUMBER\tPUSHED\tBY\tACTIVE ON\tCHANGES", "REASON")
	for _, p := range slices.Backward(status.Configurations) {
		var nodes []string
		for _, n := range status.Nodes {
			if n.Configuration != nil && n.Configuration.Number == p.Number {
				nodes = append(nodes, n.Name)
			}
		}
		row := fmt.Sprintf("%d\t%s\t%s\t%s\t%s",
			p.Number, p.At.Local().Format(time.DateTime), mail.Printable(p.By), strings.Join(nodes, " "), mail.Printable(p.Changes))
		printRow(row, mail.Printable(p.Reason))
	}
	if status.Unconfirmed != nil {
		fmt.Fprintln(w, "\n"+describeUnconfirmed(status.Unconfirmed))
	}
	printSource(w, status)
	return w.Flush()
}

type confirmCmd struct {
	cli.Target
	Number uint64 `arg:"" optional:"" help:"Number of the configuration to confirm. Default: the one that is awaiting confirmation."`
	cli.EnsureFlag
}

// Run confirms a pushed configuration, which cancels its automatic rollback.
func (c *confirmCmd) Run(ctx context.Context, s cli.Streams) error {
	return confirm(ctx, &c.Target, s, api.ConfirmRequest{Number: c.Number, Ensure: c.Ensure, By: cli.CurrentUser()})
}

// confirm confirms the configuration that awaits confirmation, or rolls it back if q.Back is set, and prints
// the result.
func confirm(ctx context.Context, t *cli.Target, s cli.Streams, q api.ConfirmRequest) error {
	type result struct {
		*api.UnconfirmedPush
		cli.ChangeResult
	}
	request := func(client *api.Client, ctx context.Context) (result, error) {
		u, err := client.Call(ctx, api.ProcConfigurationConfirm, q)
		return result{u, cli.ResultIfChanged(err == nil && !u.Unchanged)}, err
	}
	return cli.RunChangeQuery(ctx, t, s, request, func(u result) error {
		if u.Unchanged {
			_, err := fmt.Fprintln(s.Out, cli.UnchangedPrefix, "configuration", u.Number, "needs no confirmation")
			return err
		}
		status := "stays"
		if q.Rollback {
			status = "is being rolled back: the nodes are returning to the previous configuration"
		}
		_, err := fmt.Fprintln(s.Out, "configuration", u.Number, status)
		return err
	})
}

// describeUnconfirmed explains when an unconfirmed configuration will be rolled back, or why it already was.
func describeUnconfirmed(u *api.UnconfirmedPush) string {
	if u.RollbackReason != "" {
		return fmt.Sprintf("configuration %d was ROLLED BACK: %s", u.Number, mail.Printable(u.RollbackReason))
	}
	return fmt.Sprintf("configuration %d will be rolled back at %s, or sooner if more than %.0f%% of recipients and logins are rejected or %.0f%% of first delivery attempts fail\n"+
		"    to keep it: quorumta cluster config confirm", u.Number, u.Until.Local().Format(time.DateTime), 100*u.Limits.Rejected, 100*u.Limits.Undelivered)
}

type showCmd struct {
	cli.Target
	Number uint64 `arg:"" optional:"" help:"Configuration number, as shown by \"cluster config list\". Default: the latest."`
}

// Run prints a pushed configuration with its secrets hidden.
func (c *showCmd) Run(ctx context.Context, s cli.Streams) error {
	show := cli.Request(api.ProcConfigurationShow, api.ShowConfigurationRequest{Number: c.Number})
	return cli.RunQuery(ctx, &c.Target, s, show, func(stored *api.ShownConfiguration) error {
		if stored.Stale {
			fmt.Fprintln(s.Err, "this node has no contact with a quorum, so later versions are unknown")
		}
		_, err := io.WriteString(s.Out, stored.Text)
		for _, name := range stored.Files {
			fmt.Fprintln(s.Out, "# pushed file:", mail.Printable(name))
		}
		return err
	})
}

// configLabel identifies the configuration that a node runs by its number or, if it has none, by a prefix of
// its digest. It returns "-" if the configuration is unknown.
func configLabel(local api.LocalStatus) string {
	c := local.Configuration
	switch {
	case c == nil:
		return "-"
	case c.Number != 0:
		return strconv.FormatUint(c.Number, 10)
	}
	return c.Digest[:min(len(c.Digest), 8)]
}

// configWarnings returns warnings for a node that is not running the pushed configuration that it should, or that
// needs a reload or restart.
func configWarnings(local api.LocalStatus, status *api.Status) (warnings []string) {
	c := local.Configuration
	all := status.Configurations
	if c == nil {
		return nil
	}
	if c.Error != "" {
		warnings = append(warnings, "cannot apply the latest configuration: "+c.Error)
	} else if status.FollowsPush(local) && c.Digest != all[len(all)-1].Digest {
		warnings = append(warnings,
			fmt.Sprintf("its configuration DIFFERS from the latest pushed configuration (%d) because its file was edited locally or it has not caught up yet", all[len(all)-1].Number))
	}
	if c.ReloadPending {
		warnings = append(warnings, "its configuration file has changed but has not been reloaded")
	}
	if len(c.Restart) > 0 {
		warnings = append(warnings, "restart the node to apply changes to "+strings.Join(c.Restart, " "))
	}
	for _, line := range c.Warnings() {
		warnings = append(warnings, mail.Printable(line))
	}
	return warnings
}
