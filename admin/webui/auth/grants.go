package auth

import (
	"slices"
	"strings"
	"time"

	"quorumta/mail"
)

// A session rests on grants: an entry of a role or team and, possibly, a line of the password file. When a node loses a
// grant, it publishes the time along with its revoked sessions. A grant that is given back then supports only the sessions
// that begin later, even on a node that was down in between.

// entryGrant returns the grant of an entry of a role or team.
func entryGrant(entry string) string {
	return "role " + mail.FoldLogin(strings.TrimPrefix(entry, userPrefix))
}

// passwordGrant returns the grant of a line of the password file.
func passwordGrant(name, fingerprint string) string { return "password " + fingerprint + " " + name }

// RecordLostGrants ends the sessions that rest on a role or password which has been removed since the last call. Call it
// when the password file has changed.
func (a *Authenticator) RecordLostGrants() {
	a.grantsMu.Lock()
	defer a.grantsMu.Unlock()
	users := a.users.Load()
	current := map[string]bool{}
	for _, entry := range users.roles.entries() {
		current[entryGrant(entry)] = true
	}
	if users.passwords != nil {
		for name, hash := range users.passwords.allHashes() {
			current[passwordGrant(name, hashFingerprint(hash))] = true
		}
	}
	var lost []string
	for grant := range a.grants {
		if !current[grant] {
			lost = append(lost, grant)
		}
	}
	a.grants = current
	a.o.Keys.recordLoss(lost)
}

// hasLostGrant reports whether a session's password, or every entry that gives it a role, has been removed since it began.
func (a *Authenticator) hasLostGrant(t ticket, roles Roles) bool {
	if t.FileFingerprint != "" && a.o.Keys.isLostSince(passwordGrant(t.Name, t.FileFingerprint), t.Since) {
		return true
	}
	matching := slices.DeleteFunc(roles.entries(), func(entry string) bool { return !t.matches(entry) })
	return len(matching) > 0 && !slices.ContainsFunc(matching, func(entry string) bool { return !a.o.Keys.isLostSince(entryGrant(entry), t.Since) })
}

// recordLoss notes that grants have been removed now. The note expires with the last session that it can concern.
func (k *Keys) recordLoss(grants []string) {
	if len(grants) == 0 {
		return
	}
	now := time.Now().Round(0) // other nodes see no monotonic reading
	notes := map[string]time.Time{}
	for _, grant := range grants {
		notes[fingerprint(grant)] = now.Add(sessionLifetime)
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	k.revokeLocked(k.known[k.signingKeyLocked(now).ID], notes, now)
}

// isLostSince reports whether any node has lost a grant at or after the given time.
func (k *Keys) isLostSince(grant string, since time.Time) bool {
	id := fingerprint(grant)
	k.mu.Lock()
	defer k.mu.Unlock()
	for _, key := range k.known {
		if until, ok := key.Revoked[id]; ok && !until.Add(-sessionLifetime).Before(since) {
			return true
		}
	}
	return false
}
