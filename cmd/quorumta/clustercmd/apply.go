package clustercmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strings"

	"quorumta/admin/api"
	"quorumta/cmd/quorumta/cli"
	"quorumta/cmd/quorumta/configcmd"
	"quorumta/config"
	"quorumta/config/store"
)

// ApplyCommand is the command line of "quorumta apply".
type ApplyCommand struct {
	Files     []string `arg:"" optional:"" name:"file" help:"Apply only these files of the node's directory. Default: all edits."`
	Config    string   `help:"Configuration file of the local node. Default: /etc/quorumta/quorumta.yaml." type:"existingfile"`
	Check     bool     `help:"Show the changes and validate them on all nodes, but apply nothing." xor:"action"`
	Since     string   `help:"Apply nothing, but replay the mail received since this time, such as 24h, and report what would be handled differently." placeholder:"TIME" xor:"action"`
	Confirm   string   `help:"Roll back automatically if mail starts to fail, or unless you run \"cluster config confirm\" within this time, such as 10m." placeholder:"DURATION" xor:"action"`
	Discard   bool     `help:"Move this node's edits to the directory saved-edits, and return to the cluster's configuration. This also works while the node is down." xor:"action"`
	KeepUsers bool     `help:"Keep the cluster's current password files and API keys."`
	JSON      bool     `help:"Print the output as JSON." name:"json"`
	reasonFlag
	consentFlags
}

// Help implements kong.HelpProvider.
func (*ApplyCommand) Help() string {
	return "Edit the files in /etc/quorumta on any node except a witness, then run the command there as root. A node that others cannot join only validates and reloads its files."
}

// Run applies the edits in the local node's directory to all nodes. It prints the diff and an impact preview, and asks
// for consent if the node has questions. A standalone node is reloaded instead.
func (c *ApplyCommand) Run(ctx context.Context, s cli.Streams) error {
	t := &cli.Target{Config: c.Config, JSON: c.JSON}
	q := api.PushRequest{
		CheckOnly: c.Check, KeepUsers: c.KeepUsers, By: cli.CurrentUser(), Reason: c.Reason, FromNodeDirectory: true, Interactive: true,
	}
	var err error
	q.ConfirmSeconds, err = parseConfirm(c.Confirm)
	if err != nil {
		return err
	}
	if err := c.addTo(&q); err != nil {
		return err
	}
	if c.Discard {
		return c.discard(ctx, t, s)
	}
	client, err := t.Dial()
	if err != nil {
		return err
	}
	defer client.Close()
	mainPath, err := filepath.Abs(cmp.Or(c.Config, cli.DefaultConfig))
	if err != nil {
		return err
	}
	standalone, err := configcmd.AwaitApply(ctx, client, mainPath)
	if err != nil {
		return err
	}
	standalone = standalone && c.Confirm == "" // a trial needs a stored version
	var shared config.Part
	if standalone {
		shared, err = c.readStandalone(mainPath, &q)
	} else {
		shared, err = c.upload(ctx, client, s, mainPath, &q)
	}
	if err != nil {
		return err
	}
	if c.Since != "" {
		return (&diffCmd{Target: *t, Since: c.Since}).previewImpact(ctx, s, q.Text, shared)
	}
	q.Partial = len(c.Files) > 0
	// A reload repeats the safety checks that the push has passed, and knows no names for them.
	reload := api.ReloadRequest{Force: slices.ContainsFunc(api.SafetyChecks(), q.Accepts)}
	edit := &change{target: t, client: client, streams: s, request: q, shared: shared}
	edit.printDiff(ctx, mainPath)
	if standalone && !c.Check {
		return edit.finish(ctx, edit.validateAndReload(ctx, mainPath, reload.Force))
	}
	err = edit.push(ctx)
	if err == nil && !c.Check && len(c.Files) == 0 {
		err = reloadNodeSettings(ctx, client, s, reload)
	}
	if edit.response != nil {
		err = cmp.Or(err, configcmd.ReportUselessLines(s.Err, edit.response.UselessLines))
	}
	return edit.finish(ctx, err)
}

// reloadNodeSettings applies the node-specific settings after a push.
func reloadNodeSettings(ctx context.Context, client *api.Client, s cli.Streams, q api.ReloadRequest) error {
	reloaded, err := client.Call(ctx, api.ProcNodeReload, q)
	if err == nil && reloaded.EncryptionError != "" {
		err = errors.New(reloaded.EncryptionError)
	}
	if err != nil {
		return fmt.Errorf("the cluster-wide settings were applied, but not those of this node: %w", err)
	}
	if len(reloaded.Restart) > 0 {
		status, _ := client.Call(ctx, api.ProcClusterStatus, struct{}{}) // the advice allows for a failure
		fmt.Fprintln(s.Err, restartAdvice(status, reloaded.Restart))
	}
	return configcmd.ReportUselessLines(s.Err, reloaded.UselessLines)
}

// restartAdvice says which nodes to restart, given the changed keys for which this node needs a restart. status is nil
// if it is unknown.
func restartAdvice(status *api.Status, keys []string) string {
	purpose := func(keys []string) string { return " to apply changes to " + strings.Join(keys, " ") }
	if status == nil {
		return "restart the nodes that quorumta cluster status names" + purpose(keys)
	}
	var names, purposes []string
	namesByPurpose := map[string][]string{}
	for _, n := range status.Nodes {
		if n.Configuration == nil {
			continue
		}
		pending := slices.DeleteFunc(slices.Clone(keys), func(key string) bool { return !slices.Contains(n.Configuration.Restart, key) })
		if len(pending) == 0 {
			continue
		}
		text := purpose(pending)
		if namesByPurpose[text] == nil {
			purposes = append(purposes, text)
		}
		namesByPurpose[text] = append(namesByPurpose[text], n.Name)
		names = append(names, n.Name)
	}
	switch {
	case len(names) < 2:
		return "restart the node" + purpose(keys)
	case len(purposes) == 1:
		return "restart " + strings.Join(names, ", ") + " one at a time" + purposes[0]
	}
	for i, text := range purposes {
		purposes[i] = strings.Join(namesByPurpose[text], ", ") + text
	}
	return "restart " + strings.Join(names, ", ") + " one at a time: " + strings.Join(purposes, "; ")
}

// upload sends the files of the directory around mainPath to the node, and completes q.
func (c *ApplyCommand) upload(ctx context.Context, client *api.Client, s cli.Streams, mainPath string, q *api.PushRequest) (shared config.Part, err error) {
	base, err := configcmd.ReadBase(mainPath)
	if err != nil {
		return shared, err
	}
	q.BaseDigests = base.Digests
	var stale error
	if !q.Accepts(api.QuestionStaleDirectory) {
		stale = base.Check()
	}
	if len(c.Files) > 0 {
		q.Text, shared, err = c.uploadUpdate(ctx, client, s, mainPath, base, stale)
		return shared, err
	}
	if stale != nil {
		return shared, stale
	}
	q.Text, shared, err = uploadDirectory(ctx, client, s, mainPath, func(dir *store.Directory) error {
		dir.Notes = append(dir.Notes, describeUnsharedCertificates(dir.Config())...)
		return configcmd.PrepareNodeDirectory(dir, !c.Check && c.Since == "")
	})
	return shared, err
}

// readStandalone reads the configuration file of a node that keeps no versions, and completes q.
func (c *ApplyCommand) readStandalone(mainPath string, q *api.PushRequest) (shared config.Part, err error) {
	if !c.Check && c.Since == "" {
		if err := store.ChownReferencedToNode(mainPath); err != nil {
			return shared, err
		}
	}
	q.Text, shared, err = readConfig(mainPath)
	return shared, err
}

// validateAndReload applies the files of a node that keeps no versions, after the checks of a push. mainPath is its
// configuration file.
func (c *change) validateAndReload(ctx context.Context, mainPath string, force bool) error {
	s := c.streams
	check := c.request
	check.CheckOnly = true
	if err := c.submit(ctx, check); err != nil {
		return cli.PrintResult(s, c.target.JSON, api.Result{}, "", err)
	}
	if c.isRefused() && c.target.JSON {
		return cmp.Or(cli.PrintJSON(s.Out, &pushResult{c.response, pushEffect(c.before, c.response, check)}), cli.ErrReported)
	}
	if c.isRefused() {
		return cmp.Or(c.printResult(), cli.ErrReported)
	}
	if !c.target.JSON {
		printDiagnostics(s, c.response)
	}
	if text, _, err := readConfig(mainPath); err != nil || text != c.request.Text { // the node reads its files again
		return errors.Join(errors.New("nothing was changed, because the configuration was edited after its preview; run quorumta apply again"), err)
	}
	reload := &configcmd.ReloadCommand{Target: *c.target, Force: force, Reason: c.request.Reason}
	err := reload.RunWithPreview(ctx, s, c.response.Preview)
	if err != nil && !errors.Is(err, cli.ErrReported) { // that error only names useless lines
		return err
	}
	c.response.Irreversible = c.response.Edited
	printNotes(s, c.judgeHops(ctx))
	c.adviseReversal()
	return err
}
