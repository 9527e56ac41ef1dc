package webui

import (
	"sync"
	"time"
)

const (
	// maxSubmissions is the number of submitted forms that a node remembers.
	maxSubmissions = 10_000
	// repeatWindow is how long a form without a token counts as a repetition of one with the same content.
	repeatWindow = 2 * time.Second
)

// FormStep is a step in the submission of a form.
type FormStep string

// The steps. A claim that succeeds is followed by one of the others.
const (
	stepClaim FormStep = "claim"
	// stepFinish stores the result of a form that may have changed something.
	stepFinish FormStep = "finish"
	// stepRelease makes a form that has changed nothing usable again.
	stepRelease FormStep = "release"
)

// FormUpdate reports a step to the node that has issued the form.
type FormUpdate struct {
	Step FormStep `json:"step"`
	// Key identifies the form, and Digest its submitted content.
	Key    string `json:"key"`
	Digest string `json:"digest"`
	// Issued is when the form was shown, or zero if it has no token.
	Issued time.Time   `json:"issued,omitzero"`
	Result *FormResult `json:"result,omitempty"`
}

// FormResult is the response to a form: a redirect to To, or else a notice.
type FormResult struct {
	To     string `json:"to,omitempty"`
	Notice notice `json:"notice,omitzero"`
	Status int    `json:"status,omitempty"`
}

// FormState is the response to a claim. If it is zero, the same submission is in progress.
type FormState struct {
	// Granted is set if the caller is the one to carry out the action.
	Granted bool `json:"granted,omitempty"`
	// Expired is set if the form is older than the ledger, and Differs if it was submitted with other content.
	Expired bool        `json:"forgotten,omitempty"`
	Differs bool        `json:"differs,omitempty"`
	Result  *FormResult `json:"result,omitempty"`
}

// submissionLog remembers which of a node's forms have been submitted, to any node.
type submissionLog struct {
	mu    sync.Mutex // guards the fields below and the entries
	byKey map[string]*submission
	// order lists the entries, oldest first. It may include some that have left byKey.
	order []*submission
	// completeSince is the time from which no submission is missing.
	completeSince time.Time
}

// submission is a submitted form. It has no result while its action runs.
type submission struct {
	key, digest           string
	claimedAt, finishedAt time.Time
	result                *FormResult
}

// UpdateForm records a step in the submission of a form that this node has issued.
func (s *Server) UpdateForm(u FormUpdate) FormState {
	l := &s.submissions
	l.mu.Lock()
	defer l.mu.Unlock()
	switch e := l.byKey[u.Key]; {
	case u.Step == stepClaim:
		return l.claimLocked(u, time.Now())
	case u.Step == stepRelease:
		delete(l.byKey, u.Key)
	case e != nil:
		e.result = u.Result
		e.finishedAt = time.Now()
	}
	return FormState{}
}

// claimLocked grants a form to its first submission. A repeated submission gets the first one's result, and a form that
// predates the log's oldest entry has expired.
func (l *submissionLog) claimLocked(u FormUpdate, now time.Time) FormState {
	e := l.byKey[u.Key]
	hasToken := !u.Issued.IsZero()
	switch {
	case e != nil && (hasToken || e.result == nil || now.Sub(e.finishedAt) < repeatWindow):
		return FormState{Differs: e.digest != u.Digest, Result: e.result}
	case hasToken && u.Issued.Before(l.completeSince):
		return FormState{Expired: true}
	}
	if len(l.order) == maxSubmissions {
		oldest := l.order[0]
		l.order = l.order[1:]
		if l.byKey[oldest.key] == oldest {
			delete(l.byKey, oldest.key)
			l.completeSince = oldest.claimedAt
		}
	}
	e = &submission{key: u.Key, digest: u.Digest, claimedAt: now}
	l.byKey[u.Key] = e
	l.order = append(l.order, e)
	return FormState{Granted: true}
}
