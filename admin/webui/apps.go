package webui

import (
	"context"
	"errors"
	"net/http"
	"slices"
	"strings"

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
		return v.api.Call(v.Context(), api.ProcApplicationList, api.ApplicationsRequest{Name: name})
	}
	list := s.cachedApplications(v, name)
	if list == nil {
		return nil, errNotReady
	}
	return list, nil
}

// cachedApplications is like queryApplications, but returns a shared result, or nil. The query is not audited.
func (s *Server) cachedApplications(v *pageRequest, name string) *api.ApplicationList {
	return cachedQuery(s, v, "applications "+name, slowQuery, func(ctx context.Context) (*api.ApplicationList, error) {
		return v.api.Call(api.WithoutAudit(ctx), api.ProcApplicationList, api.ApplicationsRequest{Name: name})
	})
}

// appsPage lists the applications that the user may see.
func (s *Server) appsPage(v *pageRequest) (page, error) {
	list, err := s.queryApplications(v, "")
	if err != nil {
		return page{}, err
	}
	return page{name: "apps", title: "Applications", navEntry: "Applications", data: presenter.NewAppsPage(v.clock, list), live: true}, nil
}

// applicationOf returns the canonical name of the application in the path, or "" if that is invalid.
func applicationOf(v *pageRequest) string {
	application, _ := mail.ParseApplication(v.PathValue("name")) // the zero value on error
	return application.String()
}

// appPage shows one application's state, volume, settings, credentials, webhooks and suppressions.
func (s *Server) appPage(v *pageRequest) (page, error) {
	name := applicationOf(v)
	notFound := problemPage(http.StatusNotFound, "Application not found",
		"No application named "+v.PathValue("name")+" has an entry, an API key or recent mail.")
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
	app := presenter.NewAppPage(v.clock, list, day, v.accessTo(name))
	main := struct {
		presenter.App
		List suppressionList
	}{app, newSuppressionList(name, app.Suppressions)}
	return page{name: "app", title: name, navEntry: "Applications", data: main, live: true}, nil
}

// accessTo returns what the user may do with an application.
func (v *pageRequest) accessTo(application string) presenter.AppAccess {
	operate := v.canOperateOn(application)
	return presenter.AppAccess{
		User: v.user.Name, Operate: operate, EndSuspension: v.user.HasRole(auth.RoleOperator),
		AddCredentials: operate && v.user.HasPrivilege(api.PrivilegeCredentials, application),
	}
}

// operatedApplication returns the application in the path, or else the page that denies the user its forms. If its
// state cannot be read, it has only its name, so that it can still be stopped and resumed.
func operatedApplication(v *pageRequest) (*api.ApplicationStatus, page) {
	name := applicationOf(v)
	switch {
	case name == "":
		return nil, noSuchPage()
	case !v.canOperateOn(name):
		return nil, problemPage(http.StatusForbidden, "Permission denied",
			"This page requires the operator role for this application. Your role is "+v.user.Describe()+".")
	}
	list, err := v.api.Call(api.WithoutAudit(v.Context()), api.ProcApplicationList, api.ApplicationsRequest{Name: name})
	if err != nil || len(list.Applications) == 0 {
		return &api.ApplicationStatus{Name: name}, page{}
	}
	a := &list.Applications[0]
	if len(list.Stale) > 0 && len(a.Suspensions) == 0 { // this node may have missed one
		a.Suspensions = nil
	}
	return a, page{}
}

// unavailableActionPage replaces the form of an action that the state of an application rules out.
func unavailableActionPage(application, headline, reason string) page {
	main := notice{
		Headline: presenter.NewLine(headline), Notes: []presenter.Line{presenter.NewLine(presenter.DiagnosticText(reason))},
		Actions: []presenter.Button{{Name: "View application", To: presenter.AppURL(application), Main: true}},
	}
	return page{name: "problem", title: headline, navEntry: "Applications", data: main, status: http.StatusConflict}
}

// pauseForm returns the confirmation page for pausing or resuming an application. verb is the action's name.
func (s *Server) pauseForm(v *pageRequest, name, verb, effect string, fields ...field) page {
	f := form{
		Question: presenter.NewLine(verb, " ", presenter.Untrusted(name), "?"), Effect: effect, To: v.URL.EscapedPath(), Back: presenter.AppURL(name),
		Button: verb + " " + name, Fields: fields, AuditNote: auditNotice(v),
	}
	return s.formPage(v, f, f.Question.String(), "Applications")
}

// previewPause serves the confirmation page for pausing an application.
func (s *Server) previewPause(v *pageRequest) (page, error) {
	a, denial := operatedApplication(v)
	if a == nil {
		return denial, nil
	}
	access := v.accessTo(a.Name)
	if !access.MayStop(a) {
		return unavailableActionPage(a.Name, "Somebody else has already stopped this application",
			"Until the cluster’s upgrade is finished, an application can have only one pause and one suspension."), nil
	}
	effect := "On all nodes, the application's mail is still accepted but stays in the queue. No delivery attempts are made."
	if access.EndSuspension {
		effect += " Because you are an operator for all applications, its team cannot end this suspension."
		return s.pauseForm(v, a.Name, "Suspend", effect, durationField(), reasonField(true)), nil
	}
	return s.pauseForm(v, a.Name, "Pause", effect, durationField(), reasonField(true)), nil
}

// previewEndPause serves the confirmation page for resuming an application.
func (s *Server) previewEndPause(v *pageRequest) (page, error) {
	a, denial := operatedApplication(v)
	if a == nil {
		return denial, nil
	}
	access := v.accessTo(a.Name)
	switch {
	case a.Suspensions == nil, slices.ContainsFunc(a.Suspensions, access.MayEnd):
	case len(a.Suspensions) == 0:
		return unavailableActionPage(a.Name, "There is nothing to resume", "The application is neither paused nor suspended."), nil
	default:
		return unavailableActionPage(a.Name, "You cannot resume this application", "Only an operator for all applications can end its suspension."), nil
	}
	fields := append(ownerFields(a, access), reasonField(false))
	return s.pauseForm(v, a.Name, "Resume", "Delivery of the queued mail starts immediately, unless another pause or suspension applies to it.", fields...), nil
}

// ownerFields returns the field that selects whose pause or suspension of an application to end, if the user can end
// another person's.
func ownerFields(a *api.ApplicationStatus, access presenter.AppAccess) []field {
	var own, others []field
	for _, x := range a.Suspensions {
		choice := field{Name: presenter.RevealHidden(x.By) + " (" + x.State() + ")", Value: x.Owner}
		switch {
		case !access.MayEnd(x):
		case access.Owns(x):
			own = append(own, choice)
		default:
			others = append(others, choice)
		}
	}
	if len(others) == 0 {
		return nil
	}
	return []field{{Name: "owner", Label: "End", Choices: append(own, others...)}}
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
	return s.sendPause(v, api.SuspendRequest{Resume: true, Owner: v.PostFormValue("owner")})
}

// sendPause completes and sends q. It does not resume an application that has been stopped since the form was opened.
func (s *Server) sendPause(v *pageRequest, q api.SuspendRequest) (page, error) {
	q.Subject = "application"
	q.Name = applicationOf(v)
	q.Reason = reasonOf(v)
	if q.Resume && v.canOperateOn(q.Name) { // otherwise the admin API denies the request, and records that
		if newer := s.conflictingSuspension(v, suspensionTarget{q.Subject, q.Name}); newer != nil {
			return page{}, conflictError(newer.By + " " + newer.State() + " " + q.Name + " after you opened the form (" + newer.Reason + ")")
		}
	}
	done, err := v.api.Change(v.Context(), api.ProcSiteSuspend, q)
	if err != nil {
		return page{}, err
	}
	for i, warning := range done.Warnings {
		done.Warnings[i], _, _ = strings.Cut(warning, api.ResumeCommandPrefix)
	}
	return resultPage(&done, presenter.AppURL(q.Name)), nil
}
