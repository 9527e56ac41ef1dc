package event

import (
	"slices"

	"quorumta/mail"
)

// lateKinds is the level of the format to which the kinds of errors behind
// ErrorInternal belong.
const lateKinds = 3

// markedData is the level of the format from which on mail.Handling.Data may have marks,
// and mail.Handling.Vars may be set.
const markedData = 7

// NewestError is the last kind of error.
const NewestError = ErrorQuota

// older is the kind that a late one was called before there was a name for it.
func (k ErrorKind) older() ErrorKind {
	switch k {
	case ErrorRefused, ErrorConnectTimeout:
		return ErrorConnect
	case ErrorAuth:
		return ErrorGreeting
	case ErrorTLSRequired:
		return ErrorTLS
	case ErrorQuota:
		return ErrorRecipient
	}
	return k
}

// AtLevel is a group in the words of a level: what went wrong must be recorded
// while members are there that know fewer kinds of errors, and what routers have said
// while some know no marks and no variables in it. The group's own events stay as they are.
func AtLevel(level int, g Group) Group {
	if level >= markedData {
		return g
	}
	events := slices.Clone(g.Events)
	for i, ev := range events {
		switch e := ev.(type) {
		case *Expanded:
			plain := *e
			plain.Handling.Data, plain.Handling.Vars = mail.Unmarked(e.Handling.Data), nil
			events[i] = &plain
		case *Released: // no recipient is held alone before
			events[i] = &Released{By: e.By}
		case *Removed: // no client is told of a message that another one has sent
			events[i] = &Removed{By: e.By, Why: e.Why}
		case *Doubted: // one without an attempt is refused
			plain := *e
			plain.Recalled = false
			events[i] = &plain
		}
		if level < lateKinds {
			events[i] = withOlderKind(events[i])
		}
	}
	g.Events = events
	return g
}

// withOlderKind is an event in which a late kind of error has its older name.
func withOlderKind(ev Event) Event {
	switch e := ev.(type) {
	case *Deferred:
		return &Deferred{Recipients: e.Recipients, Attempt: e.Attempt, Error: e.Error.older(), Due: e.Due}
	case *Failed:
		return &Failed{Recipients: e.Recipients, Attempt: e.Attempt, Error: e.Error.older()}
	case *Expired:
		return &Expired{Recipients: e.Recipients, Attempt: e.Attempt, Error: e.Error.older()}
	}
	return ev
}
