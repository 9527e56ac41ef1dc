package rollout

import (
	"context"
	"encoding/json"
	"maps"
	"slices"

	"quorumta/admin/api"
	"quorumta/cluster/control"
	"quorumta/config"
	"quorumta/toolchain/compile"
)

// lastPushItem holds the content of the latest configuration that came from outside the nodes' directories, as from Git.
// Whatever differs from it has been changed on a node. It has that configuration's digest as its label and a higher
// number, and outlasts the history.
const lastPushItem = "last pushed configuration"

// pushContent is what a push replaces: the settings, and the checksums of the files other than secrets, by path. Files is
// nil if the configuration has no stored files.
type pushContent struct {
	Text  []byte            `json:"text"`
	Files map[string]string `json:"files"`
}

// isPushFromOutside reports whether q has a new configuration that was not edited in a node's directory.
func isPushFromOutside(q *api.PushRequest) bool {
	return q.Number == 0 && !q.Interactive && !q.FromNodeDirectory
}

// contentOf returns the content of a configuration whose files this node has fetched.
func (v *review) contentOf(shared config.Part) pushContent {
	c := pushContent{Text: shared.Text}
	m, err := v.r.files.Manifest(shared.FileSetID)
	if err != nil || shared.FileSetID == "" { // a witness has no files
		return c
	}
	c.Files = map[string]string{}
	for _, f := range m.Files {
		if !f.Secret && !f.Included {
			c.Files[f.Path] = f.Sum
		}
	}
	return c
}

// recordPush stores the lastPushItem after the push has stored, or found, the configuration with this number.
func (v *review) recordPush(ctx context.Context, number uint64) error {
	last := v.r.o.Node.Map().NewestItem(lastPushItem)
	if !isPushFromOutside(v.q) || v.q.OnNode || last.Number > number {
		return nil
	}
	content, err := json.Marshal(v.contentOf(v.shared))
	if err == nil {
		content, err = compress(content)
	}
	if err != nil {
		return err
	}
	return v.r.o.Node.StoreItem(ctx, control.Item{Name: lastPushItem, Label: v.shared.Digest, By: v.q.By}, content, last.Number, 1)
}

// readLastPush returns the content of the item last or, if that push has failed its trial, of the version that the cluster
// returned to.
func (v *review) readLastPush(ctx context.Context, last control.Item) (c pushContent, err error) {
	if v.r.failedEarlierTrial(v.h, last) {
		restored, err := v.r.loadItem(ctx, v.h.successor(last.Number))
		return v.contentOf(restored), err
	}
	content, err := v.r.o.Node.Content(ctx, last)
	if err == nil {
		content, err = decompress(content)
	}
	if err == nil {
		err = json.Unmarshal(content, &c)
	}
	return c, err
}

// overwrittenChanges returns a question if a push would overwrite settings or tables that were changed on a node since
// the last push. A directory that records its base has a more exact check, staleBaseReasons.
func (v *review) overwrittenChanges(ctx context.Context) []api.Question {
	last := v.r.o.Node.Map().NewestItem(lastPushItem)
	if !isPushFromOutside(v.q) || v.q.BaseDigests != "" || last.Number == 0 || last.Number > v.h.newest.Number {
		return nil
	}
	places, err := v.findOverwritten(ctx, last)
	if err != nil {
		return api.NewQuestions(api.QuestionOverwrite, "it is unknown whether the push overwrites changes that were made on a node: "+err.Error())
	}
	return overwriteQuestions(places)
}

// findOverwritten returns the settings and files that have changed since the push last, and that this push changes again.
func (v *review) findOverwritten(ctx context.Context, last control.Item) ([]string, error) {
	base, err := v.readLastPush(ctx, last)
	if err != nil {
		return nil, err
	}
	current, err := v.r.currentVersion(ctx, v.h)
	if err != nil {
		return nil, err
	}
	// The author may replace a value that was rolled back, and the web UI may change its own edits again.
	onlyReverts := v.q.OnNode || api.RolledBackBy(v.h.successor(last.Number).By) != ""
	return overwritten(base, v.contentOf(current), v.contentOf(v.shared), onlyReverts)
}

// overwrittenEdits returns a question if next would overwrite settings that this node has reloaded, but not applied.
func overwrittenEdits(ctx context.Context, r *Manager, next config.Part) []api.Question {
	newest := r.history().newest
	running, err := r.RunningText()
	if err != nil || r.o.Witness || newest.Number == 0 || !r.lastApplied().matches(newest) || r.runningDigest() == newest.Label {
		return nil
	}
	stored, err := r.loadItem(ctx, newest)
	if err != nil {
		return nil // the node saves the edits that a push replaces
	}
	places, _ := overwritten(pushContent{Text: stored.Text}, pushContent{Text: running}, pushContent{Text: next.Text}, false) // all have been parsed
	return overwriteQuestions(places)
}

// overwriteQuestions returns the question about overwriting these settings and files, if there are any.
func overwriteQuestions(places []string) []api.Question {
	if len(places) == 0 {
		return nil
	}
	return api.NewQuestions(api.QuestionOverwrite, "the push overwrites what was changed on a node since the last push: "+abbreviate(places))
}

// overwritten names the settings and files in which current differs from both base and next. With onlyReverts, it omits
// those in which next differs from base too.
func overwritten(base, current, next pushContent, onlyReverts bool) ([]string, error) {
	onNode, _, err := compile.ChangedSettings(base.Text, current.Text)
	if err != nil {
		return nil, err
	}
	replaced, err := changedSet(current, next)
	if err != nil {
		return nil, err
	}
	edited, err := changedSet(base, next)
	if err != nil {
		return nil, err
	}
	places := compile.SettingLocations(slices.DeleteFunc(onNode, func(s compile.Setting) bool {
		return s.Key == config.PushedFilesKey || !replaced[s] || (onlyReverts && edited[s])
	}))
	if base.Files == nil || current.Files == nil {
		return places, nil
	}
	for _, path := range slices.Sorted(maps.Keys(next.Files)) {
		sum := current.Files[path]
		if sum != "" && sum != base.Files[path] && sum != next.Files[path] && (!onlyReverts || next.Files[path] == base.Files[path]) {
			places = append(places, "file "+path)
		}
	}
	return places, nil
}

// changedSet returns the settings in which two configurations differ.
func changedSet(before, after pushContent) (map[compile.Setting]bool, error) {
	changed, _, err := compile.ChangedSettings(before.Text, after.Text)
	set := map[compile.Setting]bool{}
	for _, s := range changed {
		set[s] = true
	}
	return set, err
}
