package alert

import (
	"cmp"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"
)

const (
	// maxRecords is the number of applications and credentials that are remembered, and maxClients the number of
	// addresses for each login.
	maxRecords = 5000
	maxClients = 4
	// minLoginFailures is the number of failed logins that raise an alert quickly.
	minLoginFailures = 3
	// failureTTL is how long the failures of an application matter after it has stopped trying.
	failureTTL = 25 * time.Hour
)

// The prefixes of the keys of records. An API key is known by its client's address, since a wrong key has no name.
const (
	applicationKeyPrefix = "application "
	loginKeyPrefix       = "login "
	apiClientKeyPrefix   = "api "
)

// activityRecord is the recent history of an application or a credential. Its slices are never modified.
type activityRecord struct {
	// LastSuccess is when its last message was accepted, or its last login.
	LastSuccess time.Time `json:"worked,omitzero"`
	// ExpectedSince is when an application that had sent no mail was first expected to.
	ExpectedSince time.Time `json:"expected,omitzero"`
	// Application is the owner of a credential's last message, and Clients lists the addresses that have used it.
	Application string   `json:"application,omitempty"`
	Clients     []string `json:"clients,omitempty"`
	// Failures holds the times of the last few failures in a run that began at Since.
	Failures []time.Time `json:"failures,omitempty"`
	Since    time.Time   `json:"since,omitzero"`
	Failure  Failure     `json:"failure,omitzero"`
	// LiftedAt is when an operator last reset or changed the rate limit that it had exceeded.
	LiftedAt time.Time `json:"lifted,omitzero"`

	// version is the value of Activity.version after the last change.
	version int64
}

// Failure describes an exceeded rate limit or a failed login.
type Failure struct {
	Client string `json:"client,omitempty"`
	Reply  string `json:"reply,omitempty"`
	// Rate names the rate limit, and LoggedIn says whether the client that exceeded it had authenticated.
	Rate     string `json:"rate,omitempty"`
	LoggedIn bool   `json:"logged_in,omitempty"`
	// Login is the client's user name, and Settings a checksum of the rate limit.
	Login    string `json:"login,omitempty"`
	Settings uint32 `json:"settings,omitempty"`
	// RetryAt is when the rate limit will admit the mail, or zero if that is unknown.
	RetryAt time.Time `json:"retry_at,omitzero"`
}

// lastFailureAt returns the time of the last failure, or zero.
func (r *activityRecord) lastFailureAt() time.Time {
	if len(r.Failures) == 0 {
		return time.Time{}
	}
	return r.Failures[len(r.Failures)-1]
}

// isFailing reports whether the run of failures continues at the given time.
func (r *activityRecord) isFailing(now time.Time) bool {
	quiet := now.Sub(r.lastFailureAt())
	repaired := r.LastSuccess.After(r.lastFailureAt()) && quiet >= quietPeriod
	return !repaired && r.lastFailureAt().After(r.LiftedAt) && quiet < failureTTL
}

// merge adds what o knows, and reports whether that has changed r.
func (r *activityRecord) merge(o activityRecord) bool {
	old := *r
	if o.LastSuccess.After(r.LastSuccess) {
		r.LastSuccess = o.LastSuccess
		r.Application = cmp.Or(o.Application, r.Application)
		for _, client := range o.Clients {
			if !slices.Contains(r.Clients, client) {
				r.Clients = lastN(slices.Concat(r.Clients, []string{client}), maxClients)
			}
		}
	}
	r.ExpectedSince = cmp.Or(r.ExpectedSince, o.ExpectedSince)
	if o.LiftedAt.After(r.LiftedAt) {
		r.LiftedAt = o.LiftedAt
	}
	if len(o.Failures) > 0 {
		r.mergeFailures(o)
	}
	return !r.LastSuccess.Equal(old.LastSuccess) || !r.ExpectedSince.Equal(old.ExpectedSince) || !r.LiftedAt.Equal(old.LiftedAt) ||
		!slices.EqualFunc(r.Failures, old.Failures, time.Time.Equal)
}

// mergeFailures keeps the later of two runs of failures, and joins the earlier one to it unless that had ended.
func (r *activityRecord) mergeFailures(o activityRecord) {
	earlier := o
	if o.lastFailureAt().After(r.lastFailureAt()) {
		earlier = *r
		r.Failures = o.Failures
		r.Since = o.Since
		r.Failure = o.Failure
	}
	earlier.LastSuccess = r.LastSuccess
	earlier.LiftedAt = r.LiftedAt
	if !earlier.isFailing(r.Since) {
		return
	}
	if earlier.Since.Before(r.Since) {
		r.Since = earlier.Since
	}
	times := slices.Concat(earlier.Failures, r.Failures)
	slices.SortFunc(times, time.Time.Compare)
	r.Failures = lastN(slices.CompactFunc(times, time.Time.Equal), minLoginFailures)
}

// lastN returns the last n elements of a list, or all if there are fewer.
func lastN[T any](list []T, n int) []T { return list[max(0, len(list)-n):] }

// Activity records when applications and their credentials have last worked and failed. The nodes merge their
// records, because an application can fail on one node and succeed on another. It is safe for concurrent use.
type Activity struct {
	mu      sync.Mutex // guards all below
	records map[string]*activityRecord
	// version counts the changes. It starts at the time, so that it does not repeat after a restart.
	version int64
}

// NewActivity returns an empty Activity.
func NewActivity() *Activity {
	return &Activity{records: map[string]*activityRecord{}, version: time.Now().UnixNano()}
}

// Credential identifies a means of logging in. The zero value is none.
type Credential string

// LoginCredential returns the credential of a folded user name.
func LoginCredential(name string) Credential { return Credential(loginKeyPrefix + name) }

// APIClientCredential returns the credential that stands for the API keys of a client address.
// A wrong key is thereby attributed to the application that has been sending from that address.
func APIClientCredential(address string) Credential { return Credential(apiClientKeyPrefix + address) }

// wallClock returns the time without its monotonic reading, which other nodes would not see.
func wallClock() time.Time { return time.Now().Round(0) }

// RecordAccepted records that a client has submitted a message of an application.
func (a *Activity) RecordAccepted(application string, c Credential, client string) {
	now := wallClock()
	a.mu.Lock()
	defer a.mu.Unlock()
	a.mergeLocked(applicationKeyPrefix+application, activityRecord{LastSuccess: now})
	if c == "" {
		return
	}
	if r := a.records[string(c)]; r != nil && r.Application != application { // several applications share it
		application = "client:" + client
		if name, ok := strings.CutPrefix(string(c), loginKeyPrefix); ok {
			application = "login:" + name
		}
	}
	a.mergeLocked(string(c), activityRecord{LastSuccess: now, Application: application, Clients: []string{client}})
}

// RecordRateLimited records that an application has exceeded a rate limit.
func (a *Activity) RecordRateLimited(application string, f Failure) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.recordFailureLocked(applicationKeyPrefix+application, f)
}

// ClearQuotaAlerts ends the quota alerts that match, until their applications exceed a limit again. match must not use a.
func (a *Activity) ClearQuotaAlerts(match func(application string, f Failure) bool) {
	a.mu.Lock()
	defer a.mu.Unlock()
	for key, r := range a.records {
		if application, ok := strings.CutPrefix(key, applicationKeyPrefix); ok && len(r.Failures) > 0 && match(application, r.Failure) {
			a.mergeLocked(key, activityRecord{LiftedAt: wallClock()})
		}
	}
}

// RecordLogin records a successful login with a credential that has sent mail before.
func (a *Activity) RecordLogin(c Credential) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.records[string(c)] != nil {
		a.mergeLocked(string(c), activityRecord{LastSuccess: wallClock()})
	}
}

// RecordLoginFailure records a failed login if the credential has sent mail before, and the client has used it or is
// trusted. Password guessing therefore raises no alert, and a password that was typed as a user name appears in none.
func (a *Activity) RecordLoginFailure(c Credential, f Failure, trusted bool) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if r := a.records[string(c)]; r != nil && (trusted || slices.Contains(r.Clients, f.Client)) {
		a.recordFailureLocked(string(c), f)
	}
}

// recordFailureLocked adds a failure to a record.
func (a *Activity) recordFailureLocked(key string, f Failure) {
	now := wallClock()
	a.mergeLocked(key, activityRecord{Failures: []time.Time{now}, Since: now, Failure: f})
}

// mergeLocked merges o into the record with the given key.
func (a *Activity) mergeLocked(key string, o activityRecord) {
	r := a.records[key]
	if r == nil {
		if len(a.records) >= 2*maxRecords { // until the next prune
			return
		}
		r = &activityRecord{}
		a.records[key] = r
	}
	if r.merge(o) {
		a.version++
		r.version = a.version
	}
}

// merge adds the records of another node or an earlier process.
func (a *Activity) merge(records map[string]activityRecord) {
	a.mu.Lock()
	defer a.mu.Unlock()
	for key, r := range records {
		a.mergeLocked(key, r)
	}
}

// cursor returns a number that changes whenever a record does.
func (a *Activity) cursor() int64 {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.version
}

// changesSince returns the records that have changed since a cursor, and the next cursor.
func (a *Activity) changesSince(cursor int64) (map[string]activityRecord, int64) {
	a.mu.Lock()
	defer a.mu.Unlock()
	changed := map[string]activityRecord{}
	for key, r := range a.records {
		if r.version > cursor || cursor > a.version {
			changed[key] = *r
		}
	}
	return changed, a.version
}

// prune evicts the least recently used records if there are more than maxRecords, until 90% of that number remain. It
// keeps the records of the applications in expected.
func (a *Activity) prune(expected map[string]time.Duration) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if len(a.records) <= maxRecords {
		return
	}
	lastUsed := func(key string) int64 {
		return max(a.records[key].LastSuccess.Unix(), a.records[key].lastFailureAt().Unix())
	}
	keys := slices.SortedFunc(maps.Keys(a.records), func(j, k string) int { return cmp.Compare(lastUsed(k), lastUsed(j)) })
	for _, key := range keys[maxRecords*9/10:] {
		if expected[strings.TrimPrefix(key, applicationKeyPrefix)] == 0 {
			delete(a.records, key)
		}
	}
}
