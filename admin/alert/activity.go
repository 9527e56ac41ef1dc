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
	applicationKey = "application "
	loginKey       = "login "
	apiClientKey   = "api "
)

// record is the recent history of an application or a credential. Its slices are never modified.
type record struct {
	// Worked is when its last message was accepted, or its last login.
	Worked time.Time `json:"worked,omitzero"`
	// Expected is when an application that had sent no mail was first expected to.
	Expected time.Time `json:"expected,omitzero"`
	// Application is the owner of a credential's last message, and Clients lists the addresses that have used it.
	Application string   `json:"application,omitempty"`
	Clients     []string `json:"clients,omitempty"`
	// Failures holds the times of the last few failures in a run that began at Since.
	Failures []time.Time `json:"failures,omitempty"`
	Since    time.Time   `json:"since,omitzero"`
	Failure  Failure     `json:"failure,omitzero"`
	// Lifted is when an operator last reset or changed the rate limit that it had exceeded.
	Lifted time.Time `json:"lifted,omitzero"`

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
	// Login is the client's user name, and Settings a checksum of the rate limit. Older versions omit both.
	Login    string `json:"login,omitempty"`
	Settings uint32 `json:"settings,omitempty"`
}

// failed returns the time of the last failure, or zero.
func (r *record) failed() time.Time {
	if len(r.Failures) == 0 {
		return time.Time{}
	}
	return r.Failures[len(r.Failures)-1]
}

// isFailing reports whether the run of failures continues at the given time.
func (r *record) isFailing(now time.Time) bool {
	quiet := now.Sub(r.failed())
	repaired := r.Worked.After(r.failed()) && quiet >= quietPeriod
	return !repaired && r.failed().After(r.Lifted) && quiet < failureTTL
}

// merge adds what o knows, and reports whether that has changed r.
func (r *record) merge(o record) bool {
	old := *r
	if o.Worked.After(r.Worked) {
		r.Worked = o.Worked
		r.Application = cmp.Or(o.Application, r.Application)
		for _, client := range o.Clients {
			if !slices.Contains(r.Clients, client) {
				r.Clients = lastOf(slices.Concat(r.Clients, []string{client}), maxClients)
			}
		}
	}
	r.Expected = cmp.Or(r.Expected, o.Expected)
	if o.Lifted.After(r.Lifted) {
		r.Lifted = o.Lifted
	}
	if len(o.Failures) > 0 {
		r.mergeFailures(o)
	}
	return !r.Worked.Equal(old.Worked) || !r.Expected.Equal(old.Expected) || !r.Lifted.Equal(old.Lifted) ||
		!slices.EqualFunc(r.Failures, old.Failures, time.Time.Equal)
}

// mergeFailures keeps the later of two runs of failures, and joins the earlier one to it unless that had ended.
func (r *record) mergeFailures(o record) {
	earlier := o
	if o.failed().After(r.failed()) {
		earlier = *r
		r.Failures = o.Failures
		r.Since = o.Since
		r.Failure = o.Failure
	}
	earlier.Worked = r.Worked
	earlier.Lifted = r.Lifted
	if !earlier.isFailing(r.Since) {
		return
	}
	if earlier.Since.Before(r.Since) {
		r.Since = earlier.Since
	}
	times := slices.Concat(earlier.Failures, r.Failures)
	slices.SortFunc(times, time.Time.Compare)
	r.Failures = lastOf(slices.CompactFunc(times, time.Time.Equal), minLoginFailures)
}

// lastOf returns the last n elements of a list, or all if there are fewer.
func lastOf[T any](list []T, n int) []T { return list[max(0, len(list)-n):] }

// Activity records when applications and their credentials have last worked and failed. The nodes merge their
// records, because an application can fail on one node and succeed on another. It is safe for concurrent use.
type Activity struct {
	mu      sync.Mutex // guards all below
	records map[string]*record
	// version counts the changes. It starts at the time, so that it does not repeat after a restart.
	version int64
}

// NewActivity returns an empty Activity.
func NewActivity() *Activity {
	return &Activity{records: map[string]*record{}, version: time.Now().UnixNano()}
}

// Credential identifies a means of logging in. The zero value is none.
type Credential string

// Login returns the credential of a folded user name.
func Login(name string) Credential { return Credential(loginKey + name) }

// APIClient returns the credential that stands for the API keys of a client address.
func APIClient(address string) Credential { return Credential(apiClientKey + address) }

// wallClock returns the time without its monotonic reading, which other nodes would not see.
func wallClock() time.Time { return time.Now().Round(0) }

// Accepted records that a client has submitted a message of an application.
func (a *Activity) Accepted(application string, c Credential, client string) {
	now := wallClock()
	a.mu.Lock()
	defer a.mu.Unlock()
	a.mergeLocked(applicationKey+application, record{Worked: now})
	if c == "" {
		return
	}
	if r := a.records[string(c)]; r != nil && r.Application != application { // several applications share it
		application = "client:" + client
		if name, ok := strings.CutPrefix(string(c), loginKey); ok {
			application = "login:" + name
		}
	}
	a.mergeLocked(string(c), record{Worked: now, Application: application, Clients: []string{client}})
}

// Limited records that an application has exceeded a rate limit.
func (a *Activity) Limited(application string, f Failure) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.failLocked(applicationKey+application, f)
}

// Lift ends the quota alerts that match, until their applications exceed a limit again. match must not use a.
func (a *Activity) Lift(match func(application string, f Failure) bool) {
	a.mu.Lock()
	defer a.mu.Unlock()
	for key, r := range a.records {
		if application, ok := strings.CutPrefix(key, applicationKey); ok && len(r.Failures) > 0 && match(application, r.Failure) {
			a.mergeLocked(key, record{Lifted: wallClock()})
		}
	}
}

// LoggedIn records a successful login with a credential that has sent mail before.
func (a *Activity) LoggedIn(c Credential) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.records[string(c)] != nil {
		a.mergeLocked(string(c), record{Worked: wallClock()})
	}
}

// LoginFailed records a failed login if the credential has sent mail before, and the client has used it or is
// trusted. Password guessing therefore raises no alert, and a password that was typed as a user name appears in none.
func (a *Activity) LoginFailed(c Credential, f Failure, trusted bool) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if r := a.records[string(c)]; r != nil && (trusted || slices.Contains(r.Clients, f.Client)) {
		a.failLocked(string(c), f)
	}
}

// failLocked adds a failure to a record.
func (a *Activity) failLocked(key string, f Failure) {
	now := wallClock()
	a.mergeLocked(key, record{Failures: []time.Time{now}, Since: now, Failure: f})
}

// mergeLocked merges o into the record with the given key.
func (a *Activity) mergeLocked(key string, o record) {
	r := a.records[key]
	if r == nil {
		if len(a.records) >= 2*maxRecords { // until the next prune
			return
		}
		r = &record{}
		a.records[key] = r
	}
	if r.merge(o) {
		a.version++
		r.version = a.version
	}
}

// merge adds the records of another node or an earlier process.
func (a *Activity) merge(records map[string]record) {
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

// changes returns the records that have changed since a cursor, and the next cursor.
func (a *Activity) changes(cursor int64) (map[string]record, int64) {
	a.mu.Lock()
	defer a.mu.Unlock()
	changed := map[string]record{}
	for key, r := range a.records {
		if r.version > cursor || cursor > a.version {
			changed[key] = *r
		}
	}
	return changed, a.version
}

// prune evicts the least recently used records beyond maxRecords, except those of expected applications.
func (a *Activity) prune(expected map[string]time.Duration) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if len(a.records) <= maxRecords {
		return
	}
	used := func(key string) int64 { return max(a.records[key].Worked.Unix(), a.records[key].failed().Unix()) }
	keys := slices.SortedFunc(maps.Keys(a.records), func(j, k string) int { return cmp.Compare(used(k), used(j)) })
	for _, key := range keys[maxRecords*9/10:] {
		if expected[strings.TrimPrefix(key, applicationKey)] == 0 {
			delete(a.records, key)
		}
	}
}
