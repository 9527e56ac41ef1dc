package words

import (
	"time"

	"quorumta/mail"
)

// Says is the former name of Describe.
//
// Deprecated: Use [Query.Describe].
func (q Query) Says() []string { return q.Describe() }

// Moment is the former name of ParseTime.
//
// Deprecated: Use [ParseTime].
func Moment(text string, now time.Time) (from, until time.Time, err error) {
	return ParseTime(text, now)
}

// Within is the former name of ContainsWords.
//
// Deprecated: Use [ContainsWords].
func Within(text, words string) bool { return ContainsWords(text, words) }

// Below is the former name of IsInDomain.
//
// Deprecated: Use [IsInDomain].
func Below(name, domain string) bool { return IsInDomain(name, domain) }

// Names is the former name of MatchesAddress.
//
// Deprecated: Use [MatchesAddress].
func Names(a mail.Address, text string) bool { return MatchesAddress(a, text) }

// NamesLogin is the former name of MatchesLogin.
//
// Deprecated: Use [MatchesLogin].
func NamesLogin(login, text string) bool { return MatchesLogin(login, text) }

// IsIn is the former name of MatchesState.
//
// Deprecated: Use [MatchesState].
func IsIn(state, text string) bool { return MatchesState(state, text) }

// OnlyOpen is the former name of OnlyQueued.
//
// Deprecated: Use [Query.OnlyQueued].
func (q Query) OnlyOpen() bool { return q.OnlyQueued() }
