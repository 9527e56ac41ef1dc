package site

import (
	"slices"
	"time"

	"quorumta/delivery/breaker"
	"quorumta/mail"
)

// DelaysSince reports what has delayed the destination's mail since the given time: its last error, without addresses
// and subjects, and the name of a rule whose rate limit was reached. Each is "" if there was none.
func (s *Site) DelaysSince(since time.Time) (lastError, rateRule string) {
	if list := s.limiters.Load(); list != nil {
		for _, l := range *list {
			if l.pacedAt.Load() >= since.UnixNano() {
				rateRule = l.grant.Load().rule.Name
			}
		}
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if !s.inOutageLocked() && s.failedUntil.Before(since) {
		return "", rateRule
	}
	reply := s.lastFailure.Reply
	if i := slices.IndexFunc(s.history.Replies, Undelivered{Failure: s.lastFailure}.resembles); i >= 0 {
		return s.history.Replies[i].Summary, rateRule
	}
	if reply.Code != 0 { // its text may quote another message
		reply = mail.Reply{Code: reply.Code, Enhanced: reply.Enhanced}
	}
	return breaker.Quote(reply), rateRule
}
