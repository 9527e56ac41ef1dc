package admin

import (
	"context"
	"fmt"
	"net"
	"slices"
	"strings"

	"quorumta/admin/api"
	"quorumta/delivery/suspension"
	"quorumta/internal/netutil"
	"quorumta/internal/textutil"
	"quorumta/mail"
	"quorumta/queue/search"
	"quorumta/queue/search/syntax"
	"quorumta/queue/state"
)

// suspendOrResume suspends or resumes delivery for a destination, sender, domain, login or application.
func (s *Destinations) suspendOrResume(ctx context.Context, q *api.SuspendRequest) (*api.Result, error) {
	by := actorName(ctx, q.By)
	if by == "" {
		return nil, invalidArgumentf("the request must name a user in its \"by\" field, for the audit log")
	}
	if q.Subject == "application" {
		return s.stopOrResumeApplication(ctx, q, false)
	}
	if q.Owner != "" {
		return nil, invalidArgumentf("only the suspensions of an application have owners")
	}
	key, ok := s.suspensionKey(q.Subject, q.Name)
	if !ok || q.Name == "" {
		return nil, invalidArgumentf("cannot suspend or resume %q; give both a type (site, application, sender, domain or login) and a name", q.Subject)
	}
	_, name, _ := parseSuspensionKey(key)
	if q.Resume {
		return s.resumeDelivery(ctx, key, q.Subject, name, by, q.Reason)
	}
	if problem := unmatchableReason(q.Subject, q.Name); problem != "" {
		return nil, invalidArgumentf("a suspension of the %s %q could match no mail: %s", q.Subject, q.Name, problem)
	}
	if err := s.checkSiteName(ctx, q.Subject, name); err != nil {
		return nil, err
	}
	done, err := s.setEntry(ctx, state.Entry{Key: key, By: by, Reason: q.Reason, Until: timeOrZero(q.Until)})
	if err != nil {
		return nil, err
	}
	if warning := s.checkSuspension(ctx, q.Subject, name); warning != "" {
		done.Warn(warning)
	}
	return done, nil
}

// suspensionKey returns the key of the shared entry for a suspension, or false if the subject is unknown.
func (s *Destinations) suspensionKey(subject, name string) (key string, ok bool) {
	key = suspension.Key(suspension.Subject(subject), name)
	// An existing entry may use another spelling.
	for _, entry := range s.queue.ListEntries(suspension.SuspensionPrefix) {
		entrySubject, entryName, valid := suspension.ParseKey(entry.Key)
		if valid && suspension.Key(entrySubject, entryName) == key {
			return entry.Key, true
		}
	}
	_, _, ok = suspension.ParseKey(key)
	return key, ok
}

// parseSuspensionKey is suspension.ParseKey, with the subject as the API names it.
func parseSuspensionKey(key string) (subject, name string, ok bool) {
	parsed, name, ok := suspension.ParseKey(key)
	return string(parsed), name, ok
}

// unmatchableReason returns why no mail can have the name, or "" if some may.
func unmatchableReason(subject, name string) string {
	check := textutil.CheckLiteralLogin
	switch subject {
	case "application":
		check = textutil.CheckLiteralApplication
	case "sender":
		check = textutil.CheckLiteralName
	case "domain":
		check = textutil.CheckLiteralDomain
	case "site": // the keys of destinations contain spaces and punctuation
		check = textutil.CheckNotIPRange
		if strings.Contains(name, "*") {
			return "patterns are not supported; give a name from quorumta site list"
		}
	}
	if err := check(name); err != nil {
		return err.Error()
	}
	if subject != "sender" && subject != "domain" {
		return ""
	}
	if problem := mail.SyntaxProblem(name); problem != "" {
		return problem + "; give only the address or domain"
	}
	if !strings.Contains(name, "@") || strings.HasPrefix(name, "@") {
		name = "postmaster@" + mail.Fold(name)
	}
	if a, err := mail.ParseAddress(mail.Fold(name)); err != nil || a.Domain == "" {
		return "it is neither an address nor a domain"
	}
	return ""
}

// isKnownSite reports whether a suspension of the site name matches a configured next hop, or a destination in use.
func (s *Destinations) isKnownSite(ctx context.Context, name string) bool {
	if isHop, _, _ := s.sites.Lookup(name); isHop {
		return true
	}
	// Provider names select destinations in a list, but not in a suspension.
	all := s.clusterSites(ctx, name)
	return slices.ContainsFunc(slices.Concat(all.Sites, all.Cluster), func(x api.Site) bool { return !strings.EqualFold(x.Provider, name) })
}

// checkSiteName returns an error if the site to suspend is the name of a setting, and not of a destination.
func (s *Destinations) checkSiteName(ctx context.Context, subject, name string) error {
	if subject != "site" {
		return nil
	}
	_, setting, hosts := s.sites.Lookup(name)
	if setting == "" || s.isKnownSite(ctx, name) {
		return nil
	}
	advice := "give a name from quorumta site list"
	if len(hosts) > 0 {
		advice = "give its next hop instead: " + strings.Join(hosts, ", ")
	}
	return invalidArgumentf("%s is a %s, not a destination, so nothing was suspended; %s", name, setting, advice)
}

// checkSuspension returns a warning unless a suspension is known to match a destination, or mail in the queue or
// the history. name is in canonical form.
func (s *Destinations) checkSuspension(ctx context.Context, subject, name string) string {
	if subject == "site" {
		if s.isKnownSite(ctx, name) {
			return ""
		}
		return name + " matches no destination that this node is using, so the suspension may have no effect; " +
			"quorumta site list shows their names, and --domain selects a recipient domain"
	}
	// A search also finds local-parts, and the subdomains of a recipient domain, which a suspension does not match.
	hasName := func(address string) bool {
		return mail.Fold(address) == name || strings.HasSuffix(mail.Fold(address), "@"+name)
	}
	matches := func(search.Result) bool { return true }
	term := syntax.Term{Kind: syntax.Kind(subject), Text: name}
	switch subject {
	case "sender":
		term.Kind = syntax.From
		matches = func(m search.Result) bool { return coversSender(name, m.From) }
	case "domain":
		term.Kind = syntax.To
		matches = func(m search.Result) bool { return slices.ContainsFunc(m.To, hasName) }
	}
	return checkName(ctx, s.queue, subject, term, matches, ", so the suspension may have no effect")
}

// coversSender reports whether the suspension of the sender name applies to an address or a domain.
func coversSender(name, sender string) bool {
	sender = mail.Fold(sender)
	return sender == name || syntax.IsInDomain(sender[strings.LastIndexByte(sender, '@')+1:], name)
}

// resumeDelivery ends a suspension. For a destination, it also clears its adaptive throttling and retries its hosts.
// It warns about the suspensions that the operator may have meant.
func (s *Destinations) resumeDelivery(ctx context.Context, key, subject, name, by, reason string) (*api.Result, error) {
	result, err := s.removeEntry(ctx, key, by, reason)
	if err != nil {
		return nil, err
	}
	if subject == "site" {
		if err := s.resetDestination(ctx, name, by, reason, result); err != nil {
			return result, err
		}
	}
	if result.Changed == 0 {
		result.Warn(fmt.Sprintf("the %s %s is not suspended; quorumta site list shows the suspensions", subject, name))
	}
	for _, entry := range s.queue.ListEntries(suspension.SuspensionPrefix) {
		otherSubject, other, ok := parseSuspensionKey(entry.Key)
		related := other == name || netutil.NextHopHasHost(other, name) || netutil.NextHopHasHost(name, other) || strings.HasSuffix(name, "@"+other) ||
			(subject == "sender" && otherSubject == "sender" && (coversSender(other, name) || coversSender(name, other)))
		if ok && related && entry.Key != key && otherSubject != "application" {
			result.Warn(fmt.Sprintf("the %s %s is still suspended; to end that, run quorumta site resume %s%q",
				otherSubject, other, subjectFlag(otherSubject), other))
		}
	}
	return result, nil
}

// subjectFlag returns the flag of "site resume" that selects a subject, followed by a space.
func subjectFlag(subject string) string {
	if subject == "site" {
		return ""
	}
	return "--" + subject + " "
}

// resetDestination clears the adaptive throttling and the backoff of the destinations with a name, and counts both
// in result.
func (s *Destinations) resetDestination(ctx context.Context, name, by, reason string, result *api.Result) error {
	list := s.LocalSites(name)
	hosts := map[string]bool{name: true}
	if host, _, err := net.SplitHostPort(name); err == nil && !strings.Contains(name, " ") {
		hosts[host] = true // failures are tracked by host name
	}
	for _, n := range s.queue.ListEntries(suspension.ThrottlePrefix) {
		site := throttledSiteKey(n)
		if strings.EqualFold(site, name) || netutil.NextHopHasHost(site, name) ||
			slices.ContainsFunc(list.Sites, func(x api.Site) bool { return x.Key == site || x.BaseKey == site }) {
			if err := s.queue.DeleteEntry(ctx, n.Key, by, reason); err != nil {
				return err
			}
			result.AddChanged(1)
		}
	}
	for _, x := range list.Sites {
		for _, host := range x.Hosts {
			hosts[strings.ToLower(host)] = true
		}
		if x.BackoffUntil != nil {
			result.AddChanged(1)
		}
	}
	s.sites.Retry(hosts)
	return nil
}

// setEntry stores a suspension or routing override. It does so even if this node knows an equal one, which
// another node may just have removed.
func (s *Destinations) setEntry(ctx context.Context, n state.Entry) (*api.Result, error) {
	if !n.Until.IsZero() && !n.Until.After(s.queue.Now()) {
		return nil, invalidArgumentf("the end time has already passed; give a longer duration")
	}
	old, known := s.queue.GetEntry(n.Key)
	err := s.queue.SetOperatorEntry(ctx, n)
	if err == nil && known && old.Value == n.Value && old.Reason == n.Reason && old.Until.Equal(n.Until) {
		return api.UnchangedResult("already in effect"), nil
	}
	return singleChangeResult(err)
}

// removeEntry removes a suspension or routing override, even one that has not reached this node yet. It counts
// as changed if this node knew of it.
func (s *Destinations) removeEntry(ctx context.Context, key, by, reason string) (*api.Result, error) {
	_, known := s.queue.GetEntry(key)
	err := s.queue.DeleteEntry(ctx, key, by, reason)
	if err == nil && !known {
		return &api.Result{}, nil
	}
	return singleChangeResult(err)
}
