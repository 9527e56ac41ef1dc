package webui

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"sync"
	"time"

	"quorumta/admin/api"
	"quorumta/admin/webui/presenter"
	"quorumta/internal/goroutine"
)

const (
	// previewTimeout limits an impact preview. previewRetention is how long its configuration can be pushed
	// afterward.
	previewTimeout   = time.Hour
	previewRetention = time.Hour
	// A node keeps the last maxPreviewsPerUser previews of each user, and maxPreviews in total.
	maxPreviewsPerUser = 5
	maxPreviews        = 50
)

// previewStore holds the latest impact previews on this node. Only its author may see one, because a configuration
// contains secrets.
type previewStore struct {
	mu  sync.Mutex // guards all, oldest first, and the previews in it
	all []*preview
}

// preview is the state of one impact preview, or a draft that has only been kept.
type preview struct {
	id, by string
	draft  presenter.Draft
	// base is the number of the newest pushed configuration when the preview started.
	base          uint64
	replayedUntil time.Time
	// Once it has ended, result is set unless the replay has failed, and refusal says why a push cannot succeed.
	result  *api.Preview
	refusal presenter.Refusal
	endedAt time.Time
	// failure is why the latest push has failed, and pushed the number under which one has stored the configuration.
	failure      presenter.Refusal
	pushedNumber uint64
	// unchanged is set if that push has stored nothing, because the configuration with the number is identical.
	unchanged bool
	cancel    context.CancelFunc
	done      chan struct{}
}

// isExpired reports whether the preview is too old to be shown or pushed.
func (f *preview) isExpired() bool {
	return !f.endedAt.IsZero() && time.Since(f.endedAt) > previewRetention
}

// get returns a copy of the user's preview with the given ID, or nil if there is none or it has expired.
func (s *previewStore) get(id, by string) *preview {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, f := range s.all {
		if f.id == id && f.by == by && !f.isExpired() {
			return new(*f)
		}
	}
	return nil
}

// update changes the preview with the given ID, if it is still stored.
func (s *previewStore) update(id string, change func(*preview)) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if i := slices.IndexFunc(s.all, func(f *preview) bool { return f.id == id }); i >= 0 {
		change(s.all[i])
	}
}

// add stores f, and returns the latest running preview of the same user, or nil. If that has the same draft, f is not stored.
func (s *previewStore) add(f *preview) (running *preview) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.all = slices.DeleteFunc(s.all, (*preview).isExpired)
	var own []int
	for i, other := range s.all {
		if other.by != f.by {
			continue
		}
		own = append(own, i)
		if other.endedAt.IsZero() {
			running = new(*other)
		}
	}
	switch {
	case running != nil && running.draft == f.draft:
		return running
	case len(own) >= maxPreviewsPerUser:
		s.all = slices.Delete(s.all, own[0], own[0]+1)
	case len(s.all) >= maxPreviews:
		s.all = slices.Delete(s.all, 0, 1)
	}
	s.all = append(s.all, f)
	return running
}

// draftOf returns the configuration in a submitted form.
func draftOf(v *pageRequest) presenter.Draft {
	return presenter.Draft{Text: strings.ReplaceAll(v.PostFormValue("text"), "\r\n", "\n"), Since: v.PostFormValue("since")}
}

// draftErrorPage returns the form with a configuration that was neither previewed nor pushed, and the reason.
func draftErrorPage(status int, draft presenter.Draft, headline, reason string) page {
	main := presenter.Preview{Headline: presenter.NewLine(headline), Summary: reason, Editor: &presenter.Editor{Draft: draft}}
	p := newConfigPage("forecast", main.Headline, main)
	p.status = status
	return p
}

// beginPreview starts an impact preview of the submitted configuration in the background, and redirects to
// its page. It replaces the user's running preview of another configuration.
func (s *Server) beginPreview(v *pageRequest) (page, error) {
	const failed = "Cannot preview this configuration"
	draft := draftOf(v)
	lookback, err := time.ParseDuration(draft.Since)
	if err != nil || lookback <= 0 || strings.TrimSpace(draft.Text) == "" {
		return draftErrorPage(http.StatusBadRequest, draft, "No configuration to preview", "Paste the new configuration, and choose the mail to replay."), nil
	}
	status, err := v.api.Call(v.Context(), api.ProcClusterStatus, struct{}{})
	if err != nil {
		return draftErrorPage(http.StatusServiceUnavailable, draft, failed, err.Error()), nil
	}
	ctx, cancel := s.backgroundContext(v, previewTimeout)
	f := &preview{
		id: strings.ToLower(rand.Text()), by: v.user.Name, draft: draft, base: status.NewestConfiguration(), cancel: cancel, done: make(chan struct{}),
	}
	running := s.previews.add(f)
	if running != nil && running.draft == draft {
		cancel()
		return awaitPreview(running), nil
	}
	s.o.Log.Info("operator", "method", "/v1/ConfigurationForecast", "by", v.user.Name)
	s.recordRead(v, "cluster config preview", "")
	q := api.PreviewRequest{Text: draft.Text, Since: api.Time{Time: v.clock.Now.Add(-lookback)}}
	run := func() {
		defer close(f.done)
		defer cancel()
		if running != nil { // the node replays for one preview at a time
			running.cancel()
			<-running.done
		}
		s.runPreview(ctx, v.api, f.id, q)
	}
	if s.bulkJobs.start(&BulkProgress{Action: "forecast", Finished: true}, run) == "" {
		cancel()
		close(f.done)
		return draftErrorPage(http.StatusServiceUnavailable, draft, failed, "This node is shutting down. Use another node."), nil
	}
	return awaitPreview(f), nil
}

// awaitPreview waits briefly for a preview to end, and redirects to its page.
func awaitPreview(f *preview) page {
	select {
	case <-f.done:
	case <-time.After(bulkWait):
	}
	return page{redirectTo: f.resultURL()}
}

// runPreview validates a configuration as a push would and replays mail through it. It stores the progress and the
// results in the preview with the given ID.
func (s *Server) runPreview(ctx context.Context, client *api.Client, id string, q api.PreviewRequest) {
	var result *api.Preview
	refusal := presenter.RefusalFromError("internal error; see the node’s log for details")
	_ = goroutine.CatchPanic(s.o.Log, "configuration preview", func() {
		locate := s.o.SourcePositions(q.Text)
		checked, err := client.Call(ctx, api.ProcConfigurationPush, api.PushRequest{
			Text: q.Text, CheckOnly: true, OnNode: true, PreviewMS: checkPreviewTime.Milliseconds(),
		})
		found := refusalOf(checked, err, locate)
		result, err = s.o.Preview(ctx, q, func(p *api.PreviewPart) error {
			s.previews.update(id, func(f *preview) { f.replayedUntil = p.ReplayedUntil.Time })
			return nil
		})
		if err != nil && len(found.Reasons) == 0 { // otherwise validation has reported the cause
			found = refusalOf(nil, err, locate)
		}
		if err == nil {
			found.AddQuestions(result.Questions) // the chosen period may reach further back than the check
		}
		refusal = found
	})
	s.previews.update(id, func(f *preview) {
		f.result = result
		f.refusal = refusal
		f.endedAt = time.Now()
	})
}

// refusalOf returns the objections in the result of a push. locate is the result of Options.SourcePositions.
func refusalOf(done *api.PushResponse, err error, locate func(string) string) presenter.Refusal {
	if err != nil {
		return presenter.RefusalFromError(locate(err.Error()))
	}
	return presenter.RefusalOf(done, locate)
}

// previewGoneText explains why a preview is unknown.
const previewGoneText = "A draft and its preview stay for one hour on the node that received them, and only their author can see them."

// previewPage shows the progress of an impact preview, or its result.
func (s *Server) previewPage(v *pageRequest) (page, error) {
	f := s.previews.get(v.PathValue("id"), v.user.Name)
	if f == nil {
		return draftErrorPage(http.StatusNotFound, presenter.Draft{}, "Preview not found", previewGoneText), nil
	}
	status, err := v.api.Call(v.Context(), api.ProcClusterStatus, struct{}{})
	if err != nil {
		return draftErrorPage(http.StatusServiceUnavailable, f.draft, "The cluster is not responding", err.Error()), nil
	}
	main := describePreview(v, f, status)
	if v.FormValue("edited") != "" && f.pushedNumber == 0 {
		main.Notice = presenter.NewLine("Nothing was pushed, because you had changed the text after its preview. ",
			"This is the preview of the changed text. ", main.Notice)
	}
	p := newConfigPage("forecast", main.Headline, main)
	p.live = true
	return p, nil
}

// describePreview builds the page of a preview.
func describePreview(v *pageRequest, f *preview, status *api.Status) (main presenter.Preview) {
	editor := &presenter.Editor{Draft: f.draft, Kept: true}
	switch {
	case f.unchanged:
		main.Headline = presenter.NewLine("Nothing was pushed, because this is identical to configuration ", presenter.VersionLink(f.pushedNumber))
		main.Editor = editor
		return main
	case f.pushedNumber != 0:
		main.Headline = presenter.NewLine("This configuration was pushed as ", presenter.VersionLink(f.pushedNumber))
		main.Actions = []presenter.Button{{Name: "Configuration", To: "/config"}}
		return main
	case f.endedAt.IsZero():
		main = presenter.Preview{
			Headline: presenter.NewLine("Replaying recorded mail"), Summary: "The preview continues if you leave this page.", Running: true, Editor: editor,
		}
		if !f.replayedUntil.IsZero() {
			main.Summary = "Replayed up to " + v.clock.At(f.replayedUntil) + ". " + main.Summary
		}
		return main
	case f.result == nil:
		main.Headline = presenter.NewLine("Cannot preview this configuration")
	default:
		main = presenter.NewPreviewPage(v.clock, f.result)
	}
	main.Editor = editor
	main.Refusal = f.refusal
	if newest := status.NewestConfiguration(); newest != f.base && f.result != nil {
		main.Headline = presenter.NewLine("The configuration has changed")
		main.Refusal.Reasons = []string{fmt.Sprintf("Configuration %d was pushed after you started this preview. Review it, then preview yours again.", newest)}
		return main
	}
	if len(main.Refusal.Reasons) > 0 {
		if f.result != nil {
			main.Headline = presenter.NewLine("This configuration cannot be pushed")
		}
		return main
	}
	if len(f.failure.Reasons) > 0 {
		main.Headline = presenter.NewLine("The configuration was not pushed")
		main.Refusal = f.failure
	}
	if u := status.Unconfirmed; u != nil && u.RollbackReason == "" {
		main.Notice = presenter.NewLine("Configuration ", presenter.VersionLink(u.Number),
			" is still awaiting confirmation. Confirm it or roll it back before you push this one.")
		main.Unconfirmed = u.Number
		return main
	}
	editor.Push = f.resultURL()
	editor.Questions = f.refusal.Questions
	return main
}

// unansweredText says why a push with an open question has failed.
const unansweredText = "It needs your consent, and you have not agreed to every point in the form below."

// pushConfig pushes a previewed configuration once, unless another has been pushed since the preview started. The
// user must have answered every question on its page. The answers apply only to that text, so an edited one is previewed instead.
func (s *Server) pushConfig(v *pageRequest) (page, error) {
	if f := s.previews.get(v.PathValue("id"), v.user.Name); f != nil && f.draft.Text != draftOf(v).Text {
		p, err := s.beginPreview(v)
		if p.redirectTo != "" {
			p.redirectTo += "?edited=yes"
		}
		return p, err
	}
	return s.changeConfig(v, func(ctx context.Context, status *api.Status) (page, error) {
		f := s.previews.get(v.PathValue("id"), v.user.Name)
		previewed := page{redirectTo: v.URL.EscapedPath()}
		switch {
		case f == nil:
			return draftErrorPage(http.StatusNotFound, draftOf(v), "The configuration was not pushed", previewGoneText+" Preview it again."), nil
		case f.unchanged:
			return previewed, nil
		case f.pushedNumber != 0:
			return page{redirectTo: "/config"}, nil
		case f.result == nil, len(f.refusal.Reasons) > 0, status.NewestConfiguration() != f.base:
			return previewed, nil
		}
		timeout, _ := time.ParseDuration(v.PostFormValue("confirm")) // without a duration, no confirmation is required
		q := api.PushRequest{
			Text: f.draft.Text, ConfirmSeconds: int64(timeout / time.Second), ExpectedNumber: &f.base, OnNode: true,
			Accept: acceptedQuestions(v), PreviewMS: pushPreviewTime.Milliseconds(),
		}
		if slices.ContainsFunc(f.refusal.Questions, func(x api.Question) bool { return !q.Accepts(x.Name) }) {
			s.previews.update(f.id, func(f *preview) { f.failure = presenter.RefusalFromError(unansweredText) })
			return previewed, nil
		}
		done, err := v.api.Call(ctx, api.ProcConfigurationPush, q)
		if errors.Is(err, api.ErrOutcomeUnknown) {
			return draftErrorPage(http.StatusServiceUnavailable, f.draft, "The outcome is unknown", err.Error()), nil
		}
		if err != nil || done.Pushed.Number == 0 {
			failure := refusalOf(done, err, s.o.SourcePositions(f.draft.Text))
			if len(failure.Questions) > 0 { // newer mail has raised them
				failure.Reasons = append(failure.Reasons, unansweredText)
			}
			s.previews.update(f.id, func(f *preview) {
				f.failure = failure
				f.refusal.AddQuestions(failure.Questions)
			})
			return previewed, nil
		}
		s.previews.update(f.id, func(f *preview) {
			f.pushedNumber = done.Pushed.Number
			f.unchanged = done.Unchanged
		})
		if done.Unchanged {
			return previewed, nil
		}
		return page{redirectTo: "/config"}, nil
	})
}
