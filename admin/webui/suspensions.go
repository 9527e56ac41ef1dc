package webui

import (
	"cmp"
	"errors"
	"net/http"
	"net/netip"
	"slices"
	"strings"
	"time"

	"quorumta/admin/api"
	"quorumta/admin/webui/presenter"
)

// durationField returns the field for the duration of a suspension or routing override.
func durationField() field {
	choices := []field{{Name: "Until canceled", Value: "0"}, {Name: "1 hour", Value: "1h"}, {Name: "4 hours", Value: "4h"}, {Name: "1 day", Value: "24h"}}
	return field{Name: "for", Label: "Duration", Choices: choices}
}

// parseEndTime returns the end of the duration in the submitted form, or nil if it has none.
func parseEndTime(v *pageRequest) (until *api.Time, err error) {
	d, err := time.ParseDuration(cmp.Or(v.PostFormValue("for"), "0"))
	if err != nil || d < 0 {
		return nil, errors.New("the duration is invalid; choose one from the list")
	}
	if d > 0 {
		until = &api.Time{Time: v.clock.Now.Add(d)}
	}
	return until, nil
}

// suspensionTarget identifies the mail that a suspension applies to.
type suspensionTarget struct{ subject, name string }

// subjectPhrases maps the subjects other than "site" to the words that introduce their names.
var subjectPhrases = map[string]string{"application": "from application ", "login": "from user ", "sender": "from ", "domain": "to "}

// parseSuspensionTarget reads the target of a suspension from the request. ok is false if its subject is unknown.
func parseSuspensionTarget(v *pageRequest) (o suspensionTarget, ok bool) {
	o = suspensionTarget{v.PathValue("subject"), v.PathValue("name")}
	if o.subject != "" {
		return o, subjectPhrases[o.subject] != ""
	}
	o.subject = "site"
	if v.PostFormValue("of") == "domain" {
		o.subject = "domain"
	}
	return o, true
}

// scopeChoices returns the possible scopes for suspending a name, most likely first: mail addressed to that
// domain, or all mail sent through that host.
func (s *Server) scopeChoices(v *pageRequest, name string) []field {
	host := field{Name: "All mail sent through this host", Value: "site"}
	domain := field{Name: "All mail addressed to this domain", Value: "domain"}
	if _, err := netip.ParseAddr(name); err == nil || strings.ContainsAny(name, " :") {
		return []field{host} // cannot be a domain
	}
	known := s.sitesByNode(v, name).HasMatch()
	if known && !strings.Contains(name, ".") {
		return []field{host} // a transport or a local host name
	}
	addressed := s.search(v, presenter.Term("to", name)+" since:7d")
	if known && (addressed == nil || len(addressed.Messages) == 0) {
		return []field{host, domain}
	}
	return []field{domain, host}
}

// describe returns a phrase such as "mail from user NAME".
func (o suspensionTarget) describe() presenter.Line {
	if o.subject == "site" {
		o.name = presenter.SiteName(o.name)
	}
	return presenter.NewLine("mail ", cmp.Or(subjectPhrases[o.subject], "to "), presenter.Untrusted(o.name))
}

// describeQueued says how many queued messages, held ones included, the target selects now.
func (o suspensionTarget) describeQueued(v *pageRequest) presenter.Line {
	selection := map[string]api.Selection{
		"site": {Query: presenter.Term("hop", o.name)}, "sender": {Query: presenter.Term("from", o.name)},
		"domain": {Domain: o.name}, "login": {Login: o.name}, "application": {App: o.name},
	}[o.subject]
	totals, err := v.api.Call(api.WithoutAudit(v.Context()), api.ProcQueueCount, api.CountRequest{Selection: selection})
	if err != nil {
		return presenter.NewLine("Unknown, because the queue could not be counted")
	}
	l := presenter.NewLine(presenter.FormatMessageCount(totals.Total))
	if len(totals.Stale) > 0 {
		l = presenter.NewLine("At least ", l)
	}
	if totals.Held > 0 {
		l = presenter.NewLine(l, ", of which ", presenter.Plural(totals.Held, "is", "are"), " held")
	}
	return l
}

// facts returns what the form for a suspension says about its mail. scopes is the result of scopeChoices, or nil.
func (o suspensionTarget) facts(v *pageRequest, scopes []field) (all []presenter.Fact) {
	if len(scopes) < 2 {
		all = append(all, presenter.Fact{Label: "Queued now", Text: o.describeQueued(v)})
	} else {
		all = append(all, presenter.Fact{Label: "Queued for this domain", Text: suspensionTarget{"domain", o.name}.describeQueued(v)},
			presenter.Fact{Label: "Queued for this host", Text: o.describeQueued(v)})
	}
	if o.subject == "sender" && !strings.Contains(o.name, "@") {
		all = append(all, presenter.Fact{Label: "Subdomains", Text: presenter.NewLine("Included")})
	} else if o.subject == "domain" || len(scopes) > 1 {
		all = append(all, presenter.Fact{Label: "Subdomains", Text: presenter.NewLine("Not included")})
	}
	return all
}

// pageURL returns the path of the page that shows the suspension.
func (o suspensionTarget) pageURL() string {
	if o.subject == "site" || o.subject == "domain" {
		return presenter.SiteURL(o.name)
	}
	return "/sites"
}

// previewSuspension serves the confirmation page for suspending or resuming mail.
func (s *Server) previewSuspension(v *pageRequest) (page, error) {
	target, ok := parseSuspensionTarget(v)
	resume := v.PathValue("order") == "resume"
	if !ok || (!resume && v.PathValue("order") != "suspend") {
		return noSuchPage(), nil
	}
	f := form{
		Question: presenter.NewLine("Suspend ", target.describe(), "?"),
		Effect:   "On all nodes, matching mail is still accepted but stays in the queue. This includes mail that arrives later. No delivery attempts are made.",
		To:       v.URL.EscapedPath(), Back: target.pageURL(), Button: "Suspend " + target.describe().String(),
		Fields:    []field{durationField(), reasonField(true)},
		AuditNote: auditNotice(v),
	}
	if !resume {
		var scopes []field
		if target.subject == "site" {
			scopes = s.scopeChoices(v, target.name)
		}
		if len(scopes) > 1 {
			f.Fields = append([]field{{Name: "of", Label: "Scope", Choices: scopes}}, f.Fields...)
		}
		f.Facts = target.facts(v, scopes)
	} else {
		f.Question = presenter.NewLine("Resume ", target.describe(), "?")
		f.Effect = "Delivery of the queued mail starts immediately. Held mail stays held."
		f.Button = "Resume " + target.describe().String()
		f.Fields = []field{reasonField(false)}
	}
	return s.formPage(v, f, f.Question.String(), "Destinations"), nil
}

// submitSuspension suspends or resumes mail, unless another operator has suspended it since the form was opened.
func (s *Server) submitSuspension(v *pageRequest) (page, error) {
	o, ok := parseSuspensionTarget(v)
	q := api.SuspendRequest{Subject: o.subject, Name: o.name, Reason: reasonOf(v)}
	until, err := parseEndTime(v)
	if err != nil {
		return page{}, err
	}
	targets := []string{o.subject}
	switch newer := s.conflictingSuspension(v, o); {
	case !ok:
		return noSuchPage(), nil
	case newer != nil:
		return page{}, conflictError(newer.By + " suspended " + o.describe().String() + " after you opened the form (" + newer.Reason + ")")
	case v.PathValue("order") == "resume":
		q.Resume = true
		if v.PathValue("subject") == "" {
			targets = s.suspendedSubjects(v, o.name)
		}
	case v.PathValue("order") == "suspend":
		if q.Reason == "" {
			return page{}, errNoReason
		}
		q.Until = until
	default:
		return noSuchPage(), nil
	}
	var total api.Result
	for _, q.Subject = range targets {
		done, err := v.api.Change(v.Context(), api.ProcSiteSuspend, q)
		if err != nil {
			return page{}, err
		}
		total.Add(done)
	}
	if total.Changed > 0 && len(targets) > 1 { // a warning is about the other of the two suspensions
		total.Warnings = nil
	}
	return resultPage(&total, o.pageURL()), nil
}

// suspendedSubjects returns the kinds of suspension that Resume on a destination's page ends: that of the domain, that
// of the site, or both. It returns only those that exist, if any does, so that the audit log has no record without effect.
func (s *Server) suspendedSubjects(v *pageRequest, name string) []string {
	found := map[string]bool{}
	for _, sites := range s.querySites(v, name) {
		if sites == nil {
			continue
		}
		for _, suspension := range sites.Suspensions {
			found[suspension.Subject] = found[suspension.Subject] || strings.EqualFold(suspension.Name, name)
		}
	}
	both := []string{"domain", "site"}
	if !found["domain"] && !found["site"] {
		return both
	}
	return slices.DeleteFunc(both, func(subject string) bool { return !found[subject] })
}

// resultPage redirects to the page next, unless the result has warnings to show first.
func resultPage(result *api.Result, next string) page {
	if len(result.Warnings) == 0 {
		return page{redirectTo: next}
	}
	main := notice{Headline: presenter.NewLine("The change was made, with a warning"), Actions: []presenter.Button{{Name: "Continue", To: next, Main: true}}}
	if result.Changed == 0 {
		main.Headline = presenter.NewLine("Nothing was changed")
	}
	for _, text := range result.Warnings {
		main.Notes = append(main.Notes, presenter.NewLine(presenter.DiagnosticText(text)))
	}
	return page{data: main}
}

// previewStop serves the confirmation page for stopping a node.
func (s *Server) previewStop(v *pageRequest) (page, error) {
	name := v.PathValue("name")
	status, err := v.api.Call(v.Context(), api.ProcClusterStatus, struct{}{})
	if err != nil {
		return page{}, err
	}
	f := form{
		Question: presenter.NewLine("Stop ", presenter.Untrusted(name), "?"), To: "/node/" + name + "/stop", Back: "/cluster",
		Effect:    "The node transfers its shard leadership to other nodes, finishes the work in progress and exits. You cannot start it again from the web UI.",
		AuditNote: auditNotice(v),
	}
	for _, n := range presenter.NodeRows(v.clock, status) {
		if n.Name == name {
			f.Facts = []presenter.Fact{{Label: "Safe to stop?", Text: presenter.NewLine(n.Stop)}, {Label: "Leader of", Text: presenter.NewLine(n.LeaderOf)}}
			f.Button = "Stop " + name
			f.Destructive = n.Stop != "Yes"
		}
	}
	if f.Button != "" && len(status.Nodes) > 1 && status.StopImpact(name) != "" {
		f.Question = presenter.NewLine(presenter.Untrusted(name), " cannot be stopped safely")
		f.Button = ""
		f.Effect = "Stopping this node would interrupt mail flow."
		f.AuditNote = presenter.NewLine("To stop it anyway, run “quorumta cluster drain --force” on the node.")
	} else if f.Button == "" {
		return problemPage(http.StatusNotFound, "Node not found", "The cluster has no node named "+name+". The Cluster page lists all nodes."), nil
	}
	return s.formPage(v, f, "Stop "+name, "Cluster"), nil
}

// stopNode tells a node to drain and exit.
func (s *Server) stopNode(v *pageRequest) (page, error) {
	if _, err := v.api.Change(v.Context(), api.ProcClusterDrain, api.DrainRequest{Node: v.PathValue("name")}); err != nil {
		return page{}, err
	}
	return page{redirectTo: "/cluster"}, nil
}
