package hopcheck

import (
	"cmp"
	"context"
	"crypto/sha256"
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"
	"sync"

	"go.yaml.in/yaml/v3"

	"quorumta/admin/api"
	"quorumta/config"
	"quorumta/delivery/route"
	"quorumta/internal/netutil"
)

// alterations records which reload has altered each next hop, so that a change is blamed only for its own failures. It is
// safe for concurrent use.
type alterations struct {
	mu sync.Mutex // guards the rest
	// revision counts the settings that have been loaded.
	revision uint64
	// byCheck is keyed by checkKey.
	byCheck map[string]*hopSettings
	// blamed holds, by the name of a hop, the revision that last altered the stage at which it has failed, or 0.
	blamed map[string]uint64
}

// hopSettings describes the settings of one configured hop.
type hopSettings struct {
	name string
	// dial covers the TCP connection, connection everything up to TLS, and login the credentials.
	dial, connection, login trackedDigest
	// checked is set once the hop has been checked with these settings.
	checked bool
}

// trackedDigest is the digest of some settings, with the revision that last changed them.
type trackedDigest struct {
	sum      [sha256.Size]byte
	revision uint64
}

// update records the digest that the settings have in a revision, and reports whether it is new.
func (d *trackedDigest) update(sum [sha256.Size]byte, revision uint64) bool {
	if d.sum == sum {
		return false
	}
	*d = trackedDigest{sum, revision}
	return true
}

// load compares new settings with the previous ones, and gives them their revision.
func (a *alterations) load(s *Settings) {
	ctx, cancel := context.WithTimeout(context.Background(), routeTimeout)
	defer cancel()
	digests := settingsDigester{file: s.File, byPath: map[string]string{}}
	hops := map[string]*hopSettings{}
	for _, h := range s.checkedHops(ctx) {
		hops[checkKey(h)] = digests.describe(h)
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	a.revision++
	s.revision = a.revision
	dialRevisions := map[[sha256.Size]byte]uint64{} // a host keeps its revision under another transport or TLS mode
	for _, h := range a.byCheck {
		dialRevisions[h.dial.sum] = h.dial.revision
	}
	for key, next := range hops {
		h := cmp.Or(a.byCheck[key], &hopSettings{name: next.name})
		h.dial = trackedDigest{next.dial.sum, cmp.Or(dialRevisions[next.dial.sum], a.revision)}
		connectionChanged := h.connection.update(next.connection.sum, a.revision)
		loginChanged := h.login.update(next.login.sum, a.revision)
		h.checked = h.checked && !connectionChanged && !loginChanged
		hops[key] = h
	}
	a.byCheck = hops
	blamed := map[string]uint64{}
	for _, h := range hops {
		blamed[h.name] = a.blamed[h.name]
	}
	a.blamed = blamed
}

// recordCheck records the results of the check with this key, which has used the settings of a revision.
func (a *alterations) recordCheck(key string, revision uint64, hops []*hop) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if revision != a.revision {
		return // another round follows
	}
	if h := a.byCheck[key]; h != nil {
		h.checked = true
	}
	for _, h := range hops {
		if h.failure != nil {
			a.blameLocked(key, h)
		}
	}
}

// blameLocked records which revision has last altered the stage at which h has failed in the check with this key.
func (a *alterations) blameLocked(key string, h *hop) {
	uses := []*hopSettings{a.byCheck[key]}
	if uses[0] == nil { // the check of a recipient can lead to any hop
		uses = slices.DeleteFunc(slices.Collect(maps.Values(a.byCheck)), func(s *hopSettings) bool { return s.name != h.Hop })
	}
	name := h.failureName()
	for _, s := range uses {
		if h.unreachable {
			a.blamed[name] = max(a.blamed[name], s.dial.revision)
			continue
		}
		a.blamed[name] = max(a.blamed[name], s.connection.revision)
		if slices.Contains([]api.TestStage{api.StageLogin, api.StageSender, api.StageRecipient}, h.failedStage) {
			a.blamed[name] = max(a.blamed[name], s.login.revision)
		}
	}
}

// Alterations says which loads of the settings are responsible for the failing hops, and for those that await their check.
func (c *Checker) Alterations() *api.HopAlterations {
	failing := c.failures()
	a := &c.alterations
	a.mu.Lock()
	defer a.mu.Unlock()
	out := &api.HopAlterations{Revision: a.revision, Failing: maps.Clone(a.blamed)}
	maps.DeleteFunc(out.Failing, func(name string, _ uint64) bool { return failing[name].Hop == "" })
	for _, h := range a.byCheck {
		if !h.checked {
			out.Unchecked = max(out.Unchecked, h.connection.revision, h.login.revision)
		}
	}
	return out
}

// settingsDigester computes the digests of the hops of one configuration.
type settingsDigester struct {
	file *config.File
	// byPath caches the results of contentOf.
	byPath map[string]string
}

// describe returns the digests of a hop, without revisions.
func (d settingsDigester) describe(h route.ConfiguredHop) *hopSettings {
	var transport config.Transport
	if i := slices.IndexFunc(d.file.Transports, func(t config.Transport) bool { return t.Name == h.Transport }); i >= 0 {
		transport = d.file.Transports[i]
	}
	dial := []any{transport.LMTP}
	var session []any
	var logins []config.RelayLogin
	if t := transport.SMTP; t != nil {
		dial = []any{t.Source, t.Pool, t.IP, t.Socks, t.Timeouts}
		session = []any{t.Helo, t.TLS, t.Proxy}
		if t.Pool != "" {
			dial = append(dial, d.file.Pools)
		}
		logins = slices.DeleteFunc(slices.Clone(t.Auth), func(l config.RelayLogin) bool {
			isComputed := slices.ContainsFunc(l.Hosts, config.HasExpression)
			return len(l.Hosts) > 0 && !isComputed && !strings.HasSuffix(h.Name, "/mx") && !netutil.MatchHost(l.Hosts, netutil.ParseHost(h.Name))
		})
	}
	for i := range logins {
		logins[i].Hosts = nil // adding another host alters nothing for this one
	}
	s := &hopSettings{name: cmp.Or(h.Name, "transport "+h.Transport)}
	s.dial.sum = d.digest(append(dial, s.name))
	s.connection.sum = d.digest(slices.Concat(dial, session))
	s.login.sum = d.digest(logins)
	return s
}

// digest returns the digest of some settings, and of the files and tables that they name. It does not depend on the paths,
// which differ for each stored version.
func (d settingsDigester) digest(settings any) [sha256.Size]byte {
	encoded, _ := yaml.Marshal(settings) // settings are plain data
	for _, l := range d.file.Lookups {
		if strings.Contains(string(encoded), "lookups."+l.Name) {
			table, _ := yaml.Marshal(l)
			encoded = append(encoded, table...)
		}
	}
	text := string(encoded)
	for _, ref := range d.file.FileRefs() {
		if path, _ := yaml.Marshal(ref.Path); ref.Path != "" && strings.Contains(text, " "+string(path)) {
			text = strings.ReplaceAll(text, " "+string(path), " "+d.contentOf(ref)+"\n")
		}
	}
	return sha256.Sum256([]byte(text))
}

// contentOf returns the digest of the files that ref names. Another program renews a token at any time, so only its name counts.
func (d settingsDigester) contentOf(ref config.FileRef) string {
	if strings.HasSuffix(ref.Key, ".token_file") && !ref.IsPushable() {
		return ref.ConfiguredPath
	}
	if d.byPath[ref.Path] == "" {
		sum := sha256.New()
		paths, _ := ref.Files() // the check reports a missing file
		for _, path := range paths {
			content, _ := os.ReadFile(path)
			_, _ = sum.Write(content) // a hash never fails
		}
		d.byPath[ref.Path] = fmt.Sprintf("%x", sum.Sum(nil))
	}
	return d.byPath[ref.Path]
}
