package admin

import (
	"context"

	"quorumta/admin/api"
	"quorumta/internal/formatversion"
	"quorumta/mail"
	"quorumta/queue/state"
)

// A pause is the suspension of an application by its own team. It is stored under another key than an administrator's
// suspension, so that no request of the team, however it is timed, can change that.

// pauseOrResumeOwn is suspendOrResume for a limited caller. It pauses one of the caller's applications, or ends the pause.
func (s *Server) pauseOrResumeOwn(ctx context.Context, q *api.SuspendRequest) (*api.Result, error) {
	application, _ := mail.ParseApplication(q.Name) // an invalid name is not in the scope
	name := application.String()
	switch {
	case q.Subject != "application":
		return nil, permissionDeniedf("you can pause and resume only the applications of which you are an operator; use quorumta app pause or quorumta app resume")
	case !s.callerScope(ctx).Has(name):
		return nil, permissionDeniedf("you can pause and resume only the applications of which you are an operator; quorumta app list shows yours")
	case s.sites.Key == nil:
		return nil, invalidArgumentf("this node does not deliver mail; send the request to another node")
	case !q.Resume && s.node.Map().FormatVersion < formatversion.Pauses:
		return nil, failedPreconditionf("pausing an application needs format version %d; ask a cluster administrator to suspend it, or to finish the upgrade", formatversion.Pauses)
	}
	by := actorName(ctx, q.By)
	suspensionKey, _ := s.sites.Key(q.Subject, name)
	suspension, suspended := s.queue.GetEntry(suspensionKey)
	var result *api.Result
	var err error
	if q.Resume {
		result, err = s.removeEntry(ctx, s.sites.PausePrefix+name, by, q.Reason)
	} else {
		result, err = s.setEntry(ctx, state.Entry{Key: s.sites.PausePrefix + name, By: by, Reason: q.Reason, Until: timeOrZero(q.Until)})
	}
	wasNotPaused := err == nil && q.Resume && result.Changed == 0
	switch {
	case err != nil:
		return nil, err
	case suspended && wasNotPaused:
		return nil, permissionDeniedf("%s has suspended the application %s, and only an operator for all applications can end that", suspension.By, name)
	case suspended:
		result.Warn(suspension.By + " has also suspended the application " + name + ", so its mail waits until that suspension ends")
	case wasNotPaused:
		result.Warn("the application " + name + " is not paused")
	}
	return result, nil
}

// endPause ends the pause of an application, and counts it in result.
func (s *Server) endPause(ctx context.Context, name, by, reason string, result *api.Result) error {
	if s.node.Map().FormatVersion < formatversion.Pauses {
		return nil
	}
	ended, err := s.removeEntry(ctx, s.sites.PausePrefix+name, by, reason)
	if err == nil {
		result.AddChanged(ended.Changed)
	}
	return err
}
