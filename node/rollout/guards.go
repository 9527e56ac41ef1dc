package rollout

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"quorumta/admin/api"
	"quorumta/config"
	"quorumta/toolchain/compile"
)

// runClusterChecks adds the notes and objections of the checks that concern the whole cluster to out, the result of validation.
func (v *review) runClusterChecks(ctx context.Context, out *api.PushResponse) {
	h := v.h
	q := v.q
	questions := api.NewQuestions(api.QuestionStaleDirectory, v.r.staleBaseReasons(ctx, h, q, v.shared)...)
	if _, err := v.r.inspect(v.shared); err == nil { // validation reports the error
		notes, reasons := v.r.checkUserChanges(ctx, h, q, v.shared)
		out.Notes = append(out.Notes, notes...)
		questions = append(questions, api.NewQuestions(api.QuestionRestoreCredentials, reasons...)...)
	}
	if q.FromNodeDirectory && !q.Partial && q.ConfirmSeconds == 0 && h.isOnTrial() && v.shared.Digest != h.newest.Label {
		out.Notes = append(out.Notes,
			fmt.Sprintf("This change ends the trial of configuration %d. The settings of that trial that are still in the files become permanent.", h.newest.Number))
	}
	v.addObjections(out, questions)
}

// staleBaseReasons returns a reason to refuse a push from a directory that lacks the cluster's latest changes, or nil.
func (r *Manager) staleBaseReasons(ctx context.Context, h *history, q *api.PushRequest, shared config.Part) []string {
	// The Label of a stored configuration is its digest.
	baseDigests := strings.Fields(q.BaseDigests)
	last := r.lastApplied()
	caughtUp := last.matches(h.newest) && !r.isRestored(h, last)
	switch {
	case h.newest.Number == 0, shared.Digest == h.newest.Label, slices.Contains(baseDigests, h.newest.Label):
		return nil
	case len(baseDigests) == 0 && (!q.FromNodeDirectory || caughtUp), caughtUp && slices.Contains(baseDigests, r.runningDigest()):
		return nil
	}
	var missed []string
	for _, x := range slices.Backward(h.configs) {
		if slices.Contains(baseDigests, x.Label) || (len(baseDigests) == 0 && len(missed) > 0) {
			break
		}
		missed = append(missed, fmt.Sprintf("%d by %s (%s)", x.Number, authorName(x), cmp.Or(r.summarize(ctx, h, x), "changes unknown")))
	}
	advice := "export the configuration again and repeat your edit"
	if q.FromNodeDirectory {
		advice = "run quorumta apply --discard and repeat your edit; if the node cannot switch, see why in quorumta cluster status"
	}
	return []string{fmt.Sprintf("the directory is out of date, and would undo configuration %s; %s", abbreviate(missed), advice)}
}

// replacedSectionReasons returns a reason to refuse a version that begins to share sections in which this node's own
// settings differ, or nil.
func (r *Manager) replacedSectionReasons(nodePart, current, shared config.Part, next *config.File) []string {
	if len(next.SharedSections) == 0 {
		return nil
	}
	f, err := r.inspect(current)
	if err != nil {
		return nil // the file has an unfinished edit, which will be saved
	}
	changed, _, err := compile.ChangedSettings(nodePart.Text, shared.Text)
	if err != nil {
		return []string{"cannot compare the shared sections with this node's own: " + err.Error()}
	}
	changed = slices.DeleteFunc(changed, func(s compile.Setting) bool { return !next.SharesSection(s.Section()) || f.SharesSection(s.Section()) })
	if len(changed) == 0 {
		return nil
	}
	return []string{"sharing these settings changes them on this node: " + abbreviate(compile.SettingLocations(changed))}
}

// unknownNodeNotes returns a note for each name in listeners[].nodes that is not a member's. f may be nil.
func (r *Manager) unknownNodeNotes(f *config.File) (notes []string) {
	if f == nil || !f.SharesSection("listeners") {
		return nil
	}
	for _, l := range f.Listeners {
		for _, name := range slices.DeleteFunc(l.Nodes, r.isFullNode) {
			notes = append(notes, fmt.Sprintf("Listener %s names the node %s, which is not a full member of the cluster.", l.Name, name))
		}
	}
	return notes
}

// addHazards adds to out what makes a valid version dangerous for this node. The version has been merged with nodePart
// into the file at r.pushedPath. current is the shared part of the node's file. With strict, files that cannot be
// unpacked make the version invalid.
func (r *Manager) addHazards(out *checkResponse, nodePart, current, shared config.Part, strict bool) error {
	next, err := r.inspect(shared)
	if err != nil || r.o.Witness {
		return err
	}
	if !r.o.Witness {
		if err := r.directory.CheckUnpack(next); err != nil {
			out.Output = append(out.Output, err.Error())
			out.Invalid = strict // otherwise the node reads the stored files and raises an alert
		}
	}
	out.Questions = api.NewQuestions(api.QuestionReplaceShared, r.replacedSectionReasons(nodePart, current, shared, next)...)
	text, _ := r.RunningText() // without it, previous stays nil
	if state := r.directory.State(); state != nil && state.Text != "" {
		text = []byte(state.Text) // a reload may already have activated the change
	}
	var previous *config.File
	if version, err := config.ParseSharedPart(r.o.Memo, text); err == nil && version.FileSetID != "" {
		previous, err = r.inspect(version)
		if err != nil {
			return err
		}
	}
	if r.o.Hazards != nil {
		out.Questions = append(out.Questions, r.o.Hazards(previous, r.pushedPath())...)
	}
	return nil
}
