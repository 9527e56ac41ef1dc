package event

import (
	"slices"

	"quorumta/internal/formatversion"
)

// RequiredVersion returns the lowest format version at which an event may be proposed.
func RequiredVersion(e Event) int {
	if e.Kind() == KindEntriesFenced {
		return formatversion.Fences
	}
	return formatversion.Released
}

// Downgrade returns the group without the optional fields that a format version lacks, so that it can be recorded
// before an upgrade is finished. It does not modify the events of g.
func Downgrade(formatVersion int, g Group) Group {
	if formatVersion < formatversion.AttemptDetails {
		g = withoutAttemptDetails(g)
	}
	if formatVersion < formatversion.Drops && slices.ContainsFunc(g.Events, recordsDrop) {
		g = withoutDrops(g)
	}
	if formatVersion < formatversion.Credentials {
		g = withoutCredentials(g)
	}
	return g
}

// withoutCredentials returns g without Client.Credential, which only imported mail can have before formatversion.Credentials.
func withoutCredentials(g Group) Group {
	for i, ev := range g.Events {
		if a, ok := ev.(*Accepted); ok && a.Client.Credential != "" {
			downgraded := *a
			downgraded.Client.Credential = ""
			g.Events = slices.Clone(g.Events)
			g.Events[i] = &downgraded
		}
	}
	return g
}
