package webui

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"quorumta/admin/api"
	"quorumta/admin/webui/presenter"
)

const (
	// pushTimeout limits a push, during which the nodes may validate large tables. The response must not take longer.
	pushTimeout = 50 * time.Second
	// checkPreviewTime limits the preview of the latest mail in the background, and pushPreviewTime the one within a push.
	checkPreviewTime = time.Minute
	pushPreviewTime  = 30 * time.Second
)

// acceptedQuestions returns the names of the questions that a submitted form answers.
func acceptedQuestions(v *pageRequest) (names []api.QuestionName) {
	for _, name := range api.QuestionNames() {
		if slices.Contains(v.PostForm["accept"], string(name)) {
			names = append(names, name)
		}
	}
	return names
}

// newConfigPage returns a page about the configuration.
func newConfigPage(name string, title presenter.Line, main any) page {
	return page{name: name, title: title.String(), navEntry: "Configuration", data: main}
}

// configPage shows the state and the history of the configuration, and offers a form for a new one.
func (s *Server) configPage(v *pageRequest) (page, error) {
	status, err := v.api.Call(v.Context(), api.ProcClusterStatus, struct{}{})
	if err != nil {
		return page{}, err
	}
	main := presenter.NewConfigurationsPage(v.clock, status)
	if f := s.previews.get(v.FormValue("draft"), v.user.Name); f != nil {
		main.Editor = presenter.Editor{Draft: f.draft, Kept: true}
	} else if f := s.previews.latest(v.user.Name); f != nil {
		main.EarlierDraft = presenter.NewLine("You have a draft that has not been pushed. ", presenter.TextLink(f.editorURL(), "Continue with it"))
	} else if v.FormValue("draft") != "" {
		main.EarlierDraft = presenter.NewLine("This node does not have the draft. ", previewGoneText)
	}
	if number, err := strconv.ParseUint(v.FormValue("decided"), 10, 64); err == nil {
		main.Notice = presenter.NewLine("Your request changed nothing, because configuration ", number, " was not awaiting confirmation.")
	}
	p := newConfigPage("config", presenter.NewLine("Configuration"), main)
	p.live = true
	return p, nil
}

// changeConfig calls change with the cluster's status, and never for two requests at once. The second request of a
// double click therefore sees what the first has done. A change continues if the browser disconnects.
func (s *Server) changeConfig(v *pageRequest, change func(context.Context, *api.Status) (page, error)) (page, error) {
	ctx, cancel := s.backgroundContext(v, pushTimeout)
	defer cancel()
	select {
	case s.configSlot <- struct{}{}:
		defer func() { <-s.configSlot }()
	case <-ctx.Done():
		return problemPage(http.StatusConflict, "Another change of the configuration is in progress", "Your request changed nothing."), nil
	}
	defer s.cache.invalidate()
	status, err := v.api.Call(ctx, api.ProcClusterStatus, struct{}{})
	if err != nil {
		return page{}, err
	}
	return change(ctx, status)
}

// confirmConfig confirms or rolls back the configuration that awaits confirmation. It leads back to the text in the editor.
func (s *Server) confirmConfig(v *pageRequest) (page, error) {
	q := api.ConfirmRequest{Rollback: v.FormValue("back") != ""}
	if _, err := fmt.Sscan(v.FormValue("number"), &q.Number); err != nil {
		return noSuchPage(), nil
	}
	next := url.URL{Path: "/config"}
	query := url.Values{}
	if draft := draftOf(v); strings.TrimSpace(draft.Text) != "" {
		f := s.previews.keep(v.user.Name, draft)
		query.Set("draft", f.id)
		if f.result != nil && !q.Rollback { // a rollback outdates the preview
			next.Path = f.resultURL()
		}
	}
	return s.changeConfig(v, func(ctx context.Context, status *api.Status) (page, error) {
		u := status.Unconfirmed
		isUnconfirmed := u != nil && u.Number == q.Number
		switch {
		case isUnconfirmed && u.RollbackReason == "":
			if _, err := v.api.Call(ctx, api.ProcConfigurationConfirm, q); err != nil {
				return page{}, err
			}
		case q.Rollback && isUnconfirmed, !q.Rollback && u == nil && status.NewestConfiguration() == q.Number: // it has been done
		default:
			next.Path = "/config"
			query.Set("decided", fmt.Sprint(q.Number))
		}
		next.RawQuery = query.Encode()
		return page{redirectTo: next.String()}, nil
	})
}

// versionPage shows a stored configuration, or the current one for the number 0, and offers a rollback to it.
func (s *Server) versionPage(v *pageRequest) (page, error) {
	status, err := v.api.Call(v.Context(), api.ProcClusterStatus, struct{}{})
	if err != nil {
		return page{}, err
	}
	return showVersion(v.Context(), v, status, presenter.Refusal{})
}

// showVersion implements versionPage. refusal says why a rollback has just failed, or is empty.
func showVersion(ctx context.Context, v *pageRequest, status *api.Status, refusal presenter.Refusal) (page, error) {
	number, err := strconv.ParseUint(v.PathValue("number"), 10, 64)
	if _, stored := status.Configuration(number); err != nil || (number != 0 && !stored) {
		return problemPage(http.StatusNotFound, "Configuration not found", "The cluster does not store a configuration with this number."), nil
	}
	shown, err := v.api.Call(ctx, api.ProcConfigurationShow, api.ShowConfigurationRequest{Number: number})
	if err != nil {
		return page{}, err
	}
	current, err := v.api.Call(ctx, api.ProcConfigurationShow, api.ShowConfigurationRequest{})
	if err != nil {
		return page{}, err
	}
	main := presenter.NewVersionPage(v.clock, status, shown, current)
	main.Refusal = refusal
	main.KeepUsers = v.PostFormValue("keep_users") != ""
	p := newConfigPage("version", main.Headline, main)
	if len(refusal.Reasons)+len(refusal.Questions) > 0 {
		p.status = http.StatusConflict
	}
	return p, nil
}

// rollBackConfig returns to a stored configuration, unless another has been stored since the page was shown.
func (s *Server) rollBackConfig(v *pageRequest) (page, error) {
	number, err := strconv.ParseUint(v.PathValue("number"), 10, 64)
	expectedNewest, afterErr := strconv.ParseUint(v.PostFormValue("after"), 10, 64)
	if cmp.Or(err, afterErr) != nil || number == 0 {
		return noSuchPage(), nil
	}
	return s.changeConfig(v, func(ctx context.Context, status *api.Status) (page, error) {
		if newest, _ := status.Configuration(status.NewestConfiguration()); newest.Number != expectedNewest {
			if newest.By == api.RollbackAuthor(v.user.Name, expectedNewest) { // a repeated request
				return page{redirectTo: "/config"}, nil
			}
			reason := fmt.Sprintf("Configuration %d was stored after you opened this page. Review the changes again.", newest.Number)
			return showVersion(ctx, v, status, presenter.Refusal{Reasons: []string{reason}})
		}
		response, err := v.api.Call(ctx, api.ProcConfigurationPush, api.PushRequest{
			Number: number, ExpectedNumber: &expectedNewest, KeepUsers: v.PostFormValue("keep_users") != "", Force: v.PostFormValue("force") != "",
			Accept: acceptedQuestions(v), PreviewMS: pushPreviewTime.Milliseconds(),
		})
		switch {
		case errors.Is(err, api.ErrNoQuorum) || errors.Is(err, api.ErrOutcomeUnknown):
			return page{}, err
		case err != nil:
			return showVersion(ctx, v, status, presenter.RefusalFromError(err.Error()))
		case response.Pushed.Number == 0:
			return showVersion(ctx, v, status, presenter.RefusalOf(response, func(line string) string { return line }))
		case response.Unchanged:
			return showVersion(ctx, v, status, presenter.RefusalFromError("The result would be identical to the current configuration."))
		}
		return page{redirectTo: "/config"}, nil
	})
}
