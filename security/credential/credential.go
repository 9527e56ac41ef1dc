package credential

import (
	"cmp"
	"crypto/rand"
	"crypto/sha256"
	"encoding/json"
	"net/netip"
	"slices"
	"strings"
	"time"

	"quorumta/mail"
	"quorumta/queue/state"
)

// The parts of the keys of the shared entries.
const (
	keyPrefix     = "credential/"
	revokedSuffix = "/revoked"
	usedSuffix    = "/used"
	noEntryName   = "no-entry"
)

// A secret has the form "qc1.APPLICATION.ID.RANDOM". RANDOM has 130 bits, so a slow hash would add no security.
const (
	secretPrefix = "qc1."
	idLength     = 12
	randomLength = 26
)

// Ref identifies a credential. It is not confidential.
type Ref struct {
	Application string `json:"application"`
	ID          string `json:"id"`
}

// key returns the key of the credential's shared entry.
func (r Ref) key() string { return keyPrefix + r.Application + "/" + r.ID }

// Credential describes a secret of an application.
type Credential struct {
	Ref
	Creator string    `json:"creator"`
	Created time.Time `json:"created"`
	// Expires is zero if the credential does not expire.
	Expires time.Time `json:"expires,omitzero"`
	// LastUse is zero if no use is known.
	LastUse Use `json:"last_use,omitzero"`
}

// IsExpired reports whether the credential has expired.
func (c *Credential) IsExpired(now time.Time) bool {
	return !c.Expires.IsZero() && !now.Before(c.Expires)
}

// Use is when and from where a credential was used.
type Use struct {
	At   time.Time  `json:"at"`
	Addr netip.Addr `json:"address,omitzero"`
}

// later returns the later of two uses.
func (u Use) later(other Use) Use {
	if other.At.After(u.At) {
		return other
	}
	return u
}

// grant is the stored form of a credential.
type grant struct {
	Credential
	Hash []byte `json:"sha256"`
}

// newSecret generates a secret for an application.
func newSecret(application string) (Ref, string) {
	ref := Ref{application, strings.ToLower(rand.Text()[:idLength])}
	return ref, secretPrefix + application + "." + ref.ID + "." + strings.ToLower(rand.Text()[:randomLength])
}

// ParseSecret returns the credential that a text claims to be the secret of. ok is false if it does not have the form of
// a secret.
func ParseSecret(text string) (ref Ref, ok bool) {
	rest, ok := strings.CutPrefix(text, secretPrefix)
	if !ok {
		return Ref{}, false
	}
	rest, random, _ := strings.CutLast(rest, ".")
	application, id, _ := strings.CutLast(rest, ".")
	if len(random) != randomLength || !IsID(id) || !mail.ValidApplicationName(application) {
		return Ref{}, false
	}
	return Ref{application, id}, true
}

// IsSecret reports whether a text is a secret, even if white space surrounds it.
func IsSecret(text string) bool {
	_, ok := ParseSecret(strings.TrimSpace(text))
	return ok
}

// IsID reports whether a text has the form of a credential's ID.
func IsID(text string) bool {
	return len(text) == idLength && strings.Trim(text, "abcdefghijklmnopqrstuvwxyz234567") == ""
}

// hashSecret returns the hash that is stored for a secret.
func hashSecret(secret string) []byte {
	sum := sha256.Sum256([]byte(secret))
	return sum[:]
}

// encode returns the value of a shared entry.
func encode(v any) string {
	text, _ := json.Marshal(v) // it fails only for a year after 9999
	return string(text)
}

// decode parses the value of a shared entry, and reports whether it is valid.
func decode(value string, v any) bool { return json.Unmarshal([]byte(value), v) == nil }

// inventory is the meaning of the shared entries.
type inventory struct {
	// credentials are those that have not been revoked, by application and age.
	credentials []Credential
	// noEntrySince holds since when applications have had no entry.
	noEntrySince map[string]time.Time
	// leftovers are the keys that remain of revoked credentials, except for their tombstones.
	leftovers []string
}

// parseEntries returns the inventory of shared entries with keyPrefix.
func parseEntries(entries []state.Entry) inventory {
	values := make(map[string]string, len(entries))
	for _, e := range entries {
		values[e.Key] = e.Value
	}
	all := inventory{noEntrySince: map[string]time.Time{}}
	for _, e := range entries {
		application, name, _ := strings.Cut(strings.TrimPrefix(e.Key, keyPrefix), "/")
		grantKey := strings.TrimSuffix(e.Key, usedSuffix)
		_, revoked := values[grantKey+revokedSuffix]
		var since time.Time
		var g grant
		switch {
		case strings.HasSuffix(name, revokedSuffix): // it expires by itself
		case name == noEntryName && decode(e.Value, &since):
			all.noEntrySince[application] = since
		case revoked || values[grantKey] == "":
			all.leftovers = append(all.leftovers, e.Key)
		case e.Key == grantKey && decode(e.Value, &g):
			decode(values[e.Key+usedSuffix], &g.LastUse)
			all.credentials = append(all.credentials, g.Credential)
		}
	}
	slices.SortFunc(all.credentials, func(a, b Credential) int {
		return cmp.Or(cmp.Compare(a.Application, b.Application), a.Created.Compare(b.Created), cmp.Compare(a.ID, b.ID))
	})
	return all
}

// ReadStates returns the credentials that have not been revoked in the states of some shards.
func ReadStates(shards []state.Reader) []Credential {
	var entries []state.Entry
	for _, r := range shards {
		state.EachEntry(r, keyPrefix, func(e state.Entry) bool {
			entries = append(entries, e)
			return true
		})
	}
	return parseEntries(entries).credentials
}
