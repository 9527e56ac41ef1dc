package alert

import "time"

// The prefixes of the records that only show when an API key or a login without mail was last used.
const (
	keyUsePrefix   = "used key "
	loginUsePrefix = "used login "
)

// RecordKeyUse records a request with the API key that has the ID.
func (a *Activity) RecordKeyUse(id string) { a.recordUse(keyUsePrefix + id) }

// LastKeyUse returns when an API key was last used, or the zero time if no use is known.
func (a *Activity) LastKeyUse(id string) time.Time { return a.lastSuccess(keyUsePrefix + id) }

// RecordLoginUse records a successful login with a folded user name, which need not have sent mail.
func (a *Activity) RecordLoginUse(name string) {
	if a.lastSuccess(loginKeyPrefix + name).IsZero() {
		a.recordUse(loginUsePrefix + name)
	} else {
		a.RecordLogin(LoginCredential(name))
	}
}

// LastLoginUse returns when a folded user name last logged in or sent mail, or the zero time if no use is known.
func (a *Activity) LastLoginUse(name string) time.Time {
	if at := a.lastSuccess(loginKeyPrefix + name); !at.IsZero() {
		return at
	}
	return a.lastSuccess(loginUsePrefix + name)
}

// recordUse records a success under a key.
func (a *Activity) recordUse(key string) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.mergeLocked(key, activityRecord{LastSuccess: wallClock()})
}

// lastSuccess returns the last success under a key, or the zero time.
func (a *Activity) lastSuccess(key string) time.Time {
	a.mu.Lock()
	defer a.mu.Unlock()
	if r := a.records[key]; r != nil {
		return r.LastSuccess
	}
	return time.Time{}
}
