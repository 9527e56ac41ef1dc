package clustercmd

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"quorumta/admin/api"
	"quorumta/cmd/quorumta/cli"
	"quorumta/cmd/quorumta/configcmd"
	"quorumta/config"
	"quorumta/config/store"
	"quorumta/internal/formatversion"
	"quorumta/mail"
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
	Force     bool     `help:"Proceed even if a safety check objects, for example because the change adds a defect, would lose mail, undoes a newer one, restores a removed user or removes a signing key."`
	JSON      bool     `help:"Print the output as JSON." name:"json"`
	reasonFlag
	previewTimeFlag
}

// Help implements kong.HelpProvider.
func (*ApplyCommand) Help() string {
	return "Edit the files in /etc/quorumta on any node except a witness, then run the command there as root. A node that others cannot join only validates and reloads its files."
}

// Run applies the edits in the local node's directory to all nodes. It prints the diff and an impact preview, and asks
// for consent if mail would be lost. A standalone node is reloaded instead.
func (c *ApplyCommand) Run(ctx context.Context, s cli.Streams) error {
	t := &cli.Target{Config: c.Config, JSON: c.JSON}
	q := api.PushRequest{CheckOnly: c.Check, Force: c.Force, KeepUsers: c.KeepUsers, By: cli.CurrentUser(), Reason: c.Reason, FromNodeDirectory: true, Interactive: true}
	var err error
	q.ConfirmSeconds, err = parseConfirm(c.Confirm)
	if err != nil {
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
	if err := c.checkReason(ctx, client); err != nil {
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
	state := config.ReadDirectoryState(mainPath)
	sameSettings := state != nil && state.Settings == shared.SettingsDigest
	supportsPartial := supportsPartialPush(ctx, client, mainPath)
	reload := api.ReloadRequest{Force: c.Force && supportsPartial}
	q.Partial = supportsPartial && len(c.Files) > 0
	preview := &briefPreview{client: client, flags: configFlag(mainPath), timeLeft: c.PreviewTime}
	edit := &change{target: t, request: &q, shared: shared, name: mainPath, preview: preview}
	equal := edit.printDiff(ctx, s)
	preview.run(ctx, q, sameSettings || (standalone && equal))
	if err := preview.requireConsent(ctx, t, s, &q, shared); err != nil {
		return err
	}
	if standalone && q.ExpectedNumber != nil { // the node reads its files again, and the user may have taken long to answer
		if text, _, err := readConfig(mainPath); err != nil || text != q.Text {
			return errors.Join(errors.New("nothing was changed, because the configuration was edited after its preview; run quorumta apply again"), err)
		}
	}
	var response *api.PushResponse
	if standalone && !c.Check {
		err = validateAndReload(ctx, client, &configcmd.ReloadCommand{Target: *t, Force: reload.Force, Reason: c.Reason}, s, q, shared, preview)
	} else {
		response, err = pushPreviewed(ctx, t, s, q, shared, preview)
		if err == nil && !c.Check && len(c.Files) == 0 {
			err = reloadNodeSettings(ctx, client, s, reload)
		}
	}
	edit.printOutcome(ctx, s, err == nil && !c.Check && len(c.Files) == 0)
	if response != nil {
		err = cmp.Or(err, configcmd.ReportUselessLines(s.Err, response.UselessLines))
	}
	return err
}

// reloadNodeSettings applies the node-specific settings after a push.
func reloadNodeSettings(ctx context.Context, client *api.Client, s cli.Streams, q api.ReloadRequest) error {
	reloaded, err := client.Reload(ctx, q)
	if err == nil && reloaded.EncryptionError != "" {
		err = errors.New(reloaded.EncryptionError)
	}
	if err != nil {
		return fmt.Errorf("the cluster-wide settings were applied, but not those of this node: %w", err)
	}
	if len(reloaded.Restart) > 0 {
		status, _ := client.Status(ctx) // the advice allows for a failure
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
	if err == nil && !c.Force {
		err = base.Check()
	}
	if err != nil {
		return shared, err
	}
	q.BaseDigests = base.Digests
	q.Text, shared, err = uploadDirectory(ctx, client, s, mainPath, func(dir *store.Directory) error {
		if len(c.Files) == 0 {
			dir.Notes = append(dir.Notes, describeUnsharedCertificates(dir.Config())...)
		}
		if err := configcmd.PrepareNodeDirectory(ctx, client, dir, !c.Check && c.Since == ""); err != nil || len(c.Files) == 0 {
			return err
		}
		return c.restrict(dir, base.State)
	})
	return shared, err
}

// restrict limits the changes in dir, which has this state, to c.Files.
func (c *ApplyCommand) restrict(dir *store.Directory, state *config.DirectoryState) error {
	mainPath := dir.Config().Path()
	if state == nil || state.UnpackedSetID == "" {
		return errors.New("the cluster has not stored this directory yet; first run quorumta apply without naming files")
	}
	var names []string
	withSettings := false
	for _, file := range c.Files {
		full, err := filepath.Abs(file)
		if err != nil {
			return err
		}
		name, inside := strings.CutPrefix(full, filepath.Dir(mainPath)+"/")
		// A relative name that does not exist in the working directory is taken as relative to the node's directory.
		if _, err := os.Stat(full); !inside && (err == nil || !filepath.IsLocal(file)) {
			return cli.UsageError{Text: fmt.Sprintf("%s is not a file in %s; copy it there first", full, filepath.Dir(mainPath))}
		}
		if !inside {
			name = filepath.Clean(file)
		}
		withSettings = withSettings || slices.Contains(dir.Config().Files(), filepath.Join(filepath.Dir(mainPath), name))
		if name != filepath.Base(mainPath) {
			names = append(names, name)
		}
	}
	if !withSettings && dir.Config().Digest() != state.Digest {
		return fmt.Errorf("nothing was changed, because %s has edits too, which would be replaced; apply or undo them first", mainPath)
	}
	stored, err := store.NewFileSets(config.PushedFilesDir(mainPath)).Manifest(state.UnpackedSetID)
	if err != nil {
		return err
	}
	return dir.Restrict(stored, names)
}

// supportsPartialPush reports whether the node with the configuration file mainPath supports formatversion.PartialPush. After a package upgrade, it may
// be older than this command.
func supportsPartialPush(ctx context.Context, client *api.Client, mainPath string) bool {
	u, err := client.UpgradeStatus(ctx)
	if err != nil {
		return true // an older node then refuses the request
	}
	local, _ := config.Locate(mainPath) // without a name, all members must support it
	return u.CommonFormatVersion >= formatversion.PartialPush || slices.ContainsFunc(u.Members, func(m api.MemberVersion) bool {
		return m.Node == local.Node && m.FormatVersion >= formatversion.PartialPush
	})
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

// validateAndReload applies the files of a node that keeps no versions, after the checks of the push q.
func validateAndReload(ctx context.Context, client *api.Client, reload *configcmd.ReloadCommand, s cli.Streams, q api.PushRequest, shared config.Part, preview *briefPreview) error {
	var verdict bytes.Buffer
	q.CheckOnly = true
	done, err := push(ctx, &reload.Target, cli.Streams{Out: &verdict, Err: s.Err}, q, shared)
	if err != nil {
		_, _ = verdict.WriteTo(s.Out) // err matters more
		return err
	}
	if !q.Force && slices.ContainsFunc(done.Nodes, func(n api.NodePushResult) bool { return n.StopsMail != "" }) {
		return errors.New(stopsMailText)
	}
	before, _ := client.Status(ctx) // without it, every failure counts as new
	if err := reload.RunWithPreview(ctx, s, func(context.Context) *api.Impact { return preview.afterReload(done.Edited) }); err != nil {
		return err
	}
	for _, note := range describeHopFailures(ctx, client, before, api.PushRequest{}) {
		fmt.Fprintln(s.Err, mail.Printable(note))
	}
	return nil
}
