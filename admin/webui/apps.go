package webui

import (
	"context"
	"errors"
	"net/http"

	"quorumta/admin/api"
	"quorumta/admin/webui/auth"
	"quorumta/admin/webui/presenter"
	"quorumta/mail"
)

// teamHome returns the first page of a user who is limited to applications: that of the only one, or the list.
func teamHome(p api.Permissions) string {
	if names := p.Applications(auth.RoleViewer); len(names) == 1 {
		return presenter.AppURL(names[0])
	}
	return "/apps"
}

// otherTeamPage returns the error page for an application that the user may not see, whether or not it exists.
func otherTeamPage() page {
	return problemPage(http.StatusForbidden, "Permission denied", "This is not one of your applications.")
}

// errNotReady means that a live update has no data yet. The page then keeps its content.
var errNotReady = errors.New("the figures are not available yet")

// queryApplications returns the named application, or all that the user may see. Live updates share their results.
func (s *Server) queryApplications(v *pageRequest, name string) (*api.ApplicationList, error) {
	if !v.isLiveUpdate() {
		return v.api.Applications(v.Context(), name)
	}
	list := cachedQuery(s, v, "applications "+name, slowQuery, func(ctx context.Context) (*api.ApplicationList, error) {
		return v.api.Applications(api.WithoutAudit(ctx), name)
	})
	if list == nil {
		return nil, errNotReady
	}
	return list, nil
}

// appsPage lists the applications that the user may see.
func (s *Server) appsPage(v *pageRequest) (page, error) {
	list, err := s.queryApplications(v, "")
	if err != nil {
		return page{}, err
	}
	return page{name: "apps", title: "Applications", navEntry: "Apps", data: presenter.NewAppsPage(v.clock, list), live: true}, nil
}

// applicationOf returns the canonical name of the application in the path, or "" if that is invalid.
func applicationOf(v *pageRequest) string {
	application, _ := mail.ParseApplication(v.PathValue("name")) // the zero value on error
	return application.String()
}

// appPage shows one application's volume, quotas, failures, webhooks and suppressions.
func (s *Server) appPage(v *pageRequest) (page, error) {
	name := applicationOf(v)
	notFound := problemPage(http.StatusNotFound, "Application not found", "No application named "+v.PathValue("name")+" has an entry, an API key or recent mail.")
	if name == "" {
		return notFound, nil
	}
	if !v.maySeeStats(name) {
		return otherTeamPage(), nil
	}
	list, err := s.queryApplications(v, name)
	switch {
	case errors.Is(err, api.ErrNotFound):
		return notFound, nil
	case err != nil:
		return page{}, err
	}
	day := s.chart(v, api.ChartRequest{Kind: "application", Name: name}, slowQuery)
	app := presenter.NewAppPage(v.clock, list, day, presenter.AppAccess{Operate: v.canOperateOn(name), EndSuspension: v.user.HasRole(auth.RoleOperator)})
	main := struct {
		presenter.App
		List suppressionList
	}{app, newSuppressionList(name, app.Suppressions)}
	return page{name: "app", title: name, navEntry: "Apps", data: main, live: true}, nil
}

// pauseForm returns the confirmation page for pausing or resuming the application in the path. verb is the action's name.
func (s *Server) pauseForm(v *pageRequest, verb, effect string, fields ...field) page {
	name := applicationOf(v)
	switch {
	case name == "":
		return noSuchPage()
	case !v.canOperateOn(name):
		return problemPage(http.StatusForbidden, "Permission denied", "This page requires the operator role for this application. Your role is "+describeRole(v.user.Permissions)+".")
	}
	f := form{
		Question: presenter.NewLine(verb, " ", presenter.Untrusted(name), "?"), Effect: effect, To: v.URL.EscapedPath(), Back: presenter.AppURL(name),
		Button: verb + " " + name, Fields: fields, AuditNote: auditNotice(v),
	}
	return s.formPage(v, f, f.Question.String(), "Apps")
}

// previewPause serves the confirmation page for pausing an application.
func (s *Server) previewPause(v *pageRequest) (page, error) {
	effect := "On all nodes, the application's mail is still accepted but stays in the queue. No delivery attempts are made."
	if v.user.HasRole(auth.RoleOperator) {
		effect += " Because you are an operator for all applications, its team cannot end this suspension."
	}
	return s.pauseForm(v, "Pause", effect, durationField(), reasonField(true)), nil
}

// previewEndPause serves the confirmation page for resuming an application.
func (s *Server) previewEndPause(v *pageRequest) (page, error) {
	return s.pauseForm(v, "Resume", "Delivery of the queued mail starts immediately, unless another suspension applies to it.", reasonField(false)), nil
}

// submitPause pauses an application.
func (s *Server) submitPause(v *pageRequest) (page, error) {
	until, err := parseEndTime(v)
	if err != nil {
		return page{}, err
	}
	if reasonOf(v) == "" {
		return page{}, errNoReason
	}
	return s.sendPause(v, api.SuspendRequest{Until: until})
}

// submitEndPause resumes an application.
func (s *Server) submitEndPause(v *pageRequest) (page, error) {
	return s.sendPause(v, api.SuspendRequest{Resume: true})
}

// sendPause completes and sends q, unless another operator has stopped the application since the form was opened.
func (s *Server) sendPause(v *pageRequest, q api.SuspendRequest) (page, error) {
	q.Subject = "application"
	q.Name = applicationOf(v)
	q.Reason = reasonOf(v)
	if v.canOperateOn(q.Name) { // otherwise the admin API denies the request, and records that
		if newer := s.conflictingSuspension(v, suspensionTarget{q.Subject, q.Name}); newer != nil {
			return page{}, conflictError(newer.By + " " + newer.State() + " " + q.Name + " after you opened the form (" + newer.Reason + ")")
		}
	}
	done, err := v.api.Suspend(v.Context(), q)
	if err != nil {
		return page{}, err
	}
	return resultPage(&done, presenter.AppURL(q.Name)), nil
}
