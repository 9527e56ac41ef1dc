package rollout

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"quorumta/admin/api"
	"quorumta/config"
	"quorumta/config/store"
	"quorumta/toolchain/compile"
)

// splitPushed splits the text of a push into its node-specific and its shared part, and rejects a text that
// must not be pushed.
func (r *Manager) splitPushed(text []byte) (node, shared config.Part, err error) {
	node, shared, err = config.SplitText(r.o.Memo, text)
	if err != nil {
		return node, shared, err
	}
	if len(shared.Text) == 0 {
		return node, shared, errors.New("nothing to push: the file contains no cluster-wide settings, such as policy or routers")
	}
	return node, shared, compile.RejectRedacted(shared.Text)
}

// pushKind describes how a file is pushed.
type pushKind struct {
	// reloads means that the file is this node's own, and will also be reloaded.
	reloads bool
	// trial means that the push needs confirmation.
	trial bool
}

// unappliedChangeNotes returns notes that name the changes that pushing a file with these parts would not put into effect.
func (r *Manager) unappliedChangeNotes(node, shared config.Part, kind pushKind) (caveats []string, err error) {
	local, err := r.ignoredSettings(node)
	if err != nil {
		return nil, err
	}
	next, _ := r.inspect(shared) // validation reports the error
	local = slices.DeleteFunc(local, func(s compile.Setting) bool { return next != nil && next.SharesSection(s.Section()) })
	switch {
	case len(local) == 0, kind.reloads && len(r.fullNodes()) == 1: // no node misses a setting
	case kind.reloads:
		caveats = append(caveats, fmt.Sprintf("These settings are node-specific, so they change only on %s: %s. The key \"shared\" can make listeners, web, api and certificates cluster-wide.",
			r.o.Node.Name(), strings.Join(compile.SettingLocations(local), ", ")))
	default:
		caveats = append(caveats, fmt.Sprintf("A push leaves out these node-specific settings, which differ from those that %s runs: %s. To change them, edit each node's own file and reload or restart it.",
			r.o.Node.Name(), strings.Join(compile.SettingLocations(local), ", ")))
	}
	caveats = slices.Concat(caveats, r.droppedFiles(shared), r.unknownNodeNotes(next))
	running, err := r.RunningText()
	if err != nil {
		return append(caveats, "Some changes may need a restart; see quorumta cluster status."), nil
	}
	changed, _, err := compile.ChangedSettings(running, shared.Text)
	needsNoRestart := func(s compile.Setting) bool {
		return r.o.IsReloadable(s.Key) || config.Schema().Find(s.Key) == nil // validation reports an unknown key
	}
	changed = slices.DeleteFunc(changed, needsNoRestart)
	if len(changed) > 0 {
		note := "Changes to these settings take effect only when each node is restarted"
		if kind.trial {
			note += ", and not while the push is unconfirmed"
		}
		caveats = append(caveats, note+": "+strings.Join(compile.SettingLocations(changed), ", ")+".")
	}
	return caveats, err
}

// Show returns a stored configuration with its secrets hidden. Number 0 means the newest or, if the node's file
// decides, the one that this node runs.
func (r *Manager) Show(ctx context.Context, number uint64) (*api.ShownConfiguration, error) {
	result, text, err := r.show(ctx, number)
	if err == nil {
		result.Files, err = r.fileNames(ctx, text)
	}
	return result, err
}

// show is like Show, and also returns the text with its secrets.
func (r *Manager) show(ctx context.Context, number uint64) (*api.ShownConfiguration, []byte, error) {
	h := r.history()
	x, err := r.findConfig(h, number)
	if number == 0 {
		x = r.prescribedConfig(h)
	} else if err != nil {
		return nil, nil, err
	}
	text, err := r.textOf(ctx, x)
	if err != nil {
		return nil, nil, err
	}
	redacted, err := compile.Redact(text)
	result := &api.ShownConfiguration{Text: string(redacted)}
	if x.Number != 0 {
		result.Pushed = toAPIPushed(x)
		result.Unconfirmed = h.isUnconfirmed(x) || r.failedEarlierTrial(h, x)
	}
	return result, text, err
}

// newConfigLabel is the default label of the new configuration in a diff.
const newConfigLabel = "new configuration"

// Diff compares the text of a configuration with the one that Show selects.
func (r *Manager) Diff(ctx context.Context, q api.DiffRequest) (*api.ConfigurationDiff, error) {
	node, shared, err := config.SplitText(r.o.Memo, []byte(q.Text))
	if err != nil {
		return nil, err
	}
	result, text, err := r.show(ctx, q.Number)
	if err != nil {
		return nil, err
	}
	out := &api.ConfigurationDiff{ShownConfiguration: *result}
	if q.Number == 0 {
		text = r.withRunningFiles(ctx, text, shared)
	}
	out.Diff, err = r.diffVersions(ctx, result.Pushed.DiffName(), cmp.Or(q.Name, newConfigLabel), text, shared)
	if err != nil {
		return nil, err
	}
	out.Notes, err = r.unappliedChangeNotes(node, shared, pushKind{})
	if err != nil {
		return nil, err
	}
	if err := compile.RejectRedacted(shared.Text); err != nil {
		out.Notes = append(out.Notes, "A push would be rejected: "+err.Error()+".")
	}
	return out, nil
}

// withRunningFiles returns the text of the configuration in effect so that it names its files, if next has any and the
// nodes can supply them.
func (r *Manager) withRunningFiles(ctx context.Context, text []byte, next config.Part) []byte {
	if next.FileSetID == "" || store.HasFileSetID(text) {
		return text
	}
	b, err := r.findBaseline(ctx, next)
	if err != nil || b.FileSetID == "" {
		return text // all files of next then count as added
	}
	return []byte(store.WithFileSetID(string(text), b.FileSetID))
}

// diffVersions describes how the settings and files of after differ from those of the configuration with the text before.
func (r *Manager) diffVersions(ctx context.Context, beforeName, afterName string, before []byte, after config.Part) (string, error) {
	files, err := r.diffFiles(ctx, before, after)
	if err != nil {
		return "", err
	}
	text := after.Text
	if after.FileSetID != "" && (files != "" || store.HasFileSetID(before)) { // the IDs say nothing more
		before = store.WithoutFileSetID(before)
		text = store.WithoutFileSetID(text)
	}
	settings, err := compile.Diff(beforeName, afterName, before, text)
	return settings + files, err
}

// Comparison holds the running configuration and another one, both with this node's own settings.
type Comparison struct {
	Running, Other *config.File
	// Changes holds both results of compile.ChangedSettings.
	Changes []compile.Setting
}

// Compare loads the running configuration and the one whose shared part is in text, without writing anything.
// Errors locate positions in text as pushed:LINE:COLUMN.
func (r *Manager) Compare(text []byte) (*Comparison, error) {
	running, err := r.RunningText()
	if err != nil {
		return nil, err
	}
	return r.compare(running, text)
}

// compare implements Compare. running is the shared part of the configuration in effect.
func (r *Manager) compare(running, text []byte) (c *Comparison, err error) {
	c = &Comparison{}
	var before, after []byte
	c.Running, before, err = r.load(running)
	if err != nil {
		return nil, fmt.Errorf("cannot load this node's current configuration: %w", err)
	}
	c.Other, after, err = r.load(text)
	if err != nil {
		return nil, err
	}
	after, err = r.markChangedFiles(after, c.Running, c.Other)
	if err != nil {
		return nil, err
	}
	changed, affected, err := compile.ChangedSettings(before, after)
	c.Changes = append(changed, affected...)
	return c, err
}

// Describe returns the diff from the running configuration to text, and notes on the changes that a push of
// text would not put into effect. It fails if text cannot be pushed.
func (r *Manager) Describe(text []byte) (diff string, caveats []string, err error) {
	node, shared, err := r.splitPushed(text)
	if err != nil {
		return "", nil, err
	}
	running, err := r.RunningText()
	if err != nil {
		return "", nil, err
	}
	ctx, cancel := context.WithTimeout(context.Background(), checkTimeout)
	defer cancel()
	diff, err = r.diffVersions(ctx, api.StoredConfiguration{}.DiffName(), newConfigLabel, r.withRunningFiles(ctx, running, shared), shared)
	if err != nil {
		return "", nil, err
	}
	caveats, err = r.unappliedChangeNotes(node, shared, pushKind{})
	return diff, caveats, err
}

// load loads the shared part of text together with this node's own settings, and also returns their merged text.
func (r *Manager) load(text []byte) (*config.File, []byte, error) {
	shared, err := config.ParseSharedPart(r.o.Memo, text)
	if err != nil {
		return nil, nil, err
	}
	merged, first := config.MergeParts(r.ownSettings(), shared, "the configuration that is being compared")
	f, err := config.LoadText(merged, r.pushedPath(), config.Options{Node: r.o.Node.Name(), Memo: r.o.Memo})
	if err != nil {
		return nil, nil, errors.New(remapPositions(err.Error(), r.pushedPath(), r.o.File, first, r.ownSettings()))
	}
	return f, merged, nil
}

// LoadEarlier loads a stored configuration with this node's own settings. Number 0 means the copy of the file
// that a push replaced.
func (r *Manager) LoadEarlier(ctx context.Context, number uint64) (*config.File, error) {
	x, err := r.findConfig(r.history(), number)
	var shared config.Part
	switch {
	case number == 0:
		_, shared, err = config.ReadParts(r.o.Memo, r.o.File+store.PreviousSuffix)
	case err == nil:
		shared, err = r.loadItem(ctx, x)
	}
	if err == nil {
		err = r.fetchFiles(ctx, shared.FileSetID)
	}
	if err != nil {
		return nil, err
	}
	f, _, err := r.load(shared.Text)
	return f, err
}
