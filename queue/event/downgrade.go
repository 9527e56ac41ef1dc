package event

import (
	"slices"

	"quorumta/internal/formatversion"
	"quorumta/mail"
)

// NewestError is the highest ErrorKind.
const NewestError = ErrorQuota

// legacyKind returns the error kind that older format versions use in place of k.
func (k ErrorKind) legacyKind() ErrorKind {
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

// Downgrade returns the group downgraded to a format version, so that outcomes and expansions can be recorded
// while older members remain. It removes newer fields, taint markers and error kinds. It does not modify the
// events of g.
func Downgrade(formatVersion int, g Group) Group {
	if formatVersion >= formatversion.RecipientActions {
		return g
	}
	g = withoutRecipientsFields(g)
	if formatVersion >= formatversion.FailedMail {
		return g
	}
	g = withoutFailedMailFields(g)
	if formatVersion >= formatversion.DeadLetters {
		return g
	}
	g = withLinks(g, BounceLink{}, "")
	g = withoutDelegations(g)
	if formatVersion >= formatversion.Applications {
		return g
	}
	events := slices.Clone(g.Events)
	for i, ev := range events {
		events[i] = withoutApplicationFields(ev)
	}
	g.Events = events
	if formatVersion >= formatversion.TaintMarkers {
		return g
	}
	for i, ev := range events {
		switch e := ev.(type) {
		case *Expanded:
			downgraded := *e
			downgraded.Handling.Data = mail.Untaint(e.Handling.Data)
			downgraded.Handling.Vars = nil
			events[i] = &downgraded
		case *Released: // older versions cannot hold single recipients
			events[i] = &Released{By: e.By}
		case *Removed: // older versions do not deduplicate
			events[i] = &Removed{By: e.By, Reason: e.Reason}
		case *InDoubt: // without an attempt number it is rejected
			downgraded := *e
			downgraded.Withdrawn = false
			events[i] = &downgraded
		}
		if formatVersion < formatversion.DetailedErrors {
			events[i] = withLegacyErrorKind(events[i])
		}
	}
	return g
}

// withoutApplicationFields returns a copy of ev without the fields of formatversion.Applications, or ev if it uses none.
func withoutApplicationFields(ev Event) Event {
	switch e := ev.(type) {
	case *Accepted:
		if !e.AssignedApplication.IsZero() || e.Application.Budgeted {
			downgraded := *e
			downgraded.AssignedApplication = mail.Application{}
			downgraded.Application.Budgeted = false
			return &downgraded
		}
	case *Delivered:
		if e.DKIM != "" {
			return &Delivered{Recipients: e.Recipients, Attempt: e.Attempt}
		}
	case *EntrySet:
		downgraded := *e
		downgraded.Budget = BudgetShared
		return &downgraded
	}
	return ev
}

// withLegacyErrorKind returns a copy of a failure event with its legacy error kind. Other events are returned
// unchanged.
func withLegacyErrorKind(ev Event) Event {
	switch e := ev.(type) {
	case *Deferred:
		return &Deferred{Recipients: e.Recipients, Attempt: e.Attempt, Error: e.Error.legacyKind(), Due: e.Due}
	case *Failed:
		return &Failed{Recipients: e.Recipients, Attempt: e.Attempt, Error: e.Error.legacyKind()}
	case *Expired:
		return &Expired{Recipients: e.Recipients, Attempt: e.Attempt, Error: e.Error.legacyKind()}
	}
	return ev
}
