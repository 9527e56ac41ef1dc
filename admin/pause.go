package admin

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"quorumta/admin/api"
	"quorumta/delivery/suspension"
	"quorumta/internal/formatversion"
	"quorumta/mail"
	"quorumta/queue/state"
)

// An application's team pauses it, and an operator for all applications suspends it. Each person's pause or suspension
// is a shared entry of its own, so that no request, however it is timed, changes another person's by accident.

// personOf returns the person behind a result of actorName: the name of the certificate or token, or else the name
// that the caller has claimed. A user of the web UI and a token with the same name are one person.
func personOf(actor string) string {
	claimed, authenticated, hasBoth := strings.CutLast(strings.TrimSuffix(actor, ")"), " (")
	if !hasBoth {
		claimed = actor
		authenticated = actor
	}
	if kind, name, _ := strings.Cut(authenticated, " "); kind == "certificate" || kind == "token" {
		return strings.ToLower(name)
	}
	return strings.ToLower(claimed)
}

// pauseOrResumeOwn is suspendOrResume for a limited caller. It pauses one of the caller's applications, or ends a pause.
func (s *Destinations) pauseOrResumeOwn(ctx context.Context, q *api.SuspendRequest) (*api.Result, error) {
	application, _ := mail.ParseApplication(q.Name) // an invalid name is not in the scope
	switch {
	case q.Subject != "application":
		return nil, permissionDeniedf("you can pause and resume only the applications of which you are an operator; use quorumta app pause or quorumta app resume")
	case !callerScope(ctx).Has(application.String()):
		return nil, permissionDeniedf("you can pause and resume only the applications of which you are an operator; quorumta app list shows yours")
	}
	return s.stopOrResumeApplication(ctx, q, true)
}

// stopRequest is a request to stop or resume an application.
type stopRequest struct {
	name, by, reason string
	// isTeam is set if the caller is limited to applications.
	isTeam bool
	// owner is the person whose entry the request changes, and key the key that it gets.
	owner, key string
	// own holds the owner's entries that the caller may change, and others the application's remaining entries.
	own, others []state.Entry
}

// stopOrResumeApplication sets or ends one person's pause or suspension, and warns about those that remain.
func (s *Destinations) stopOrResumeApplication(ctx context.Context, q *api.SuspendRequest, isTeam bool) (result *api.Result, err error) {
	r, err := s.parseStopRequest(ctx, q, isTeam)
	if err != nil {
		return nil, err
	}
	if q.Resume {
		result, err = s.resumeApplication(ctx, r)
	} else {
		result, err = s.stopApplication(ctx, r, q.Until)
	}
	if err != nil {
		return nil, err
	}
	for _, entry := range r.others {
		other := toAPISuspension(entry)
		result.State = cmp.Or(result.State, other.State())
		result.Warn(r.describeRemaining(entry))
	}
	return result, nil
}

// parseStopRequest validates a request, and finds the entries that it concerns.
func (s *Destinations) parseStopRequest(ctx context.Context, q *api.SuspendRequest, isTeam bool) (*stopRequest, error) {
	application, err := mail.ParseApplication(q.Name)
	if err != nil {
		return nil, invalidArgumentf("%v", err)
	}
	if q.Owner != "" && !q.Resume {
		return nil, invalidArgumentf("an application cannot be paused in another person's name")
	}
	r := &stopRequest{name: application.String(), by: actorName(ctx, q.By), reason: q.Reason, isTeam: isTeam}
	r.owner = personOf(cmp.Or(q.Owner, r.by))
	r.key = suspension.ApplicationKey(r.name, "", isTeam)
	if s.node.Map().FormatVersion >= formatversion.PersonalPauses {
		r.key = suspension.ApplicationKey(r.name, r.owner, isTeam)
	}
	for _, entry := range s.queue.ListEntries(suspension.SuspensionPrefix) {
		subject, name, _ := suspension.ParseKey(entry.Key)
		switch {
		case subject != suspension.SubjectApplication || name != r.name:
		case personOf(entry.By) == r.owner && r.mayEnd(entry):
			r.own = append(r.own, entry)
		default:
			r.others = append(r.others, entry)
		}
	}
	return r, nil
}

// mayEnd reports whether the caller has the permission to end a pause or suspension.
func (r *stopRequest) mayEnd(entry state.Entry) bool {
	return !r.isTeam || suspension.IsPause(entry.Key)
}

// isKeyTaken reports whether another person's entry has r.key, which happens only before formatversion.PersonalPauses.
func (r *stopRequest) isKeyTaken() bool {
	return slices.ContainsFunc(r.others, func(entry state.Entry) bool { return entry.Key == r.key })
}

// describeRemaining describes a pause or suspension that the request leaves in effect, and says how to end it.
func (r *stopRequest) describeRemaining(entry state.Entry) string {
	other := toAPISuspension(entry)
	text := fmt.Sprintf("the application %s remains %s by %s", r.name, other.State(), other.By)
	if other.Until != nil {
		text += other.Until.UTC().Format(" until 2006-01-02 15:04 UTC")
	}
	if other.Reason != "" {
		text += " (" + other.Reason + ")"
	}
	if !r.mayEnd(entry) {
		return text + "; only an operator for all applications can end that"
	}
	return text + api.ResumeCommandPrefix + fmt.Sprintf("%s --by %q", r.name, other.Owner)
}

// stopApplication stores the caller's pause or suspension in place of their earlier one. until may be nil.
func (s *Destinations) stopApplication(ctx context.Context, r *stopRequest, until *api.Time) (*api.Result, error) {
	if problem := unmatchableReason("application", r.name); problem != "" {
		return nil, invalidArgumentf("a suspension of the application %q could match no mail: %s", r.name, problem)
	}
	if r.isKeyTaken() {
		return nil, failedPreconditionf("nothing was changed, because another person has already stopped %s, and the cluster can store "+
			"a second pause or suspension only after quorumta cluster upgrade finish; see quorumta app show %s", r.name, r.name)
	}
	entry := state.Entry{Key: r.key, By: r.by, Reason: r.reason, Until: timeOrZero(until)}
	result, err := s.setEntry(ctx, entry)
	if err != nil {
		return nil, err
	}
	for _, old := range r.own {
		if old.Key == r.key {
			continue
		}
		if _, err := s.removeEntry(ctx, old.Key, r.by, r.reason); err != nil {
			return nil, err
		}
	}
	result.State = new(toAPISuspension(entry)).State()
	if r.isTeam { // the check would search other applications' mail
		return result, nil
	}
	if warning := s.checkSuspension(ctx, "application", r.name); warning != "" {
		result.Warn(warning)
	}
	return result, nil
}

// resumeApplication ends the owner's pause or suspension. It fails if there is none, but another person's remains.
func (s *Destinations) resumeApplication(ctx context.Context, r *stopRequest) (*api.Result, error) {
	var keys []string
	for _, entry := range r.own {
		keys = append(keys, entry.Key)
	}
	if !slices.Contains(keys, r.key) && !r.isKeyTaken() { // the entry may not have reached this node yet
		keys = append(keys, r.key)
	}
	result := &api.Result{}
	var firstErr error
	for _, key := range keys { // without a quorum, each of them still ends on this node
		ended, err := s.removeEntry(ctx, key, r.by, r.reason)
		firstErr = cmp.Or(firstErr, err)
		if err == nil {
			result.AddChanged(ended.Changed)
		}
	}
	if firstErr != nil || result.Changed > 0 {
		return result, firstErr
	}
	if len(r.others) == 0 {
		result.Warn("the application " + r.name + " is neither paused nor suspended")
		return result, nil
	}
	var remaining []string
	for _, entry := range r.others {
		remaining = append(remaining, r.describeRemaining(entry))
	}
	refuse := failedPreconditionf
	if !slices.ContainsFunc(r.others, r.mayEnd) {
		refuse = permissionDeniedf
	}
	return nil, refuse("nothing was changed, because %s has no pause or suspension by %s that you may end: %s", r.name, r.owner, strings.Join(remaining, "; "))
}
