package compile

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"quorumta/config"
	"quorumta/config/value"
	"quorumta/delivery/route/aliases"
	"quorumta/mail"
	"quorumta/policy"
	"quorumta/policy/table"
)

// maxNamedKeys limits the alias keys that one note names.
const maxNamedKeys = 5

// defaultNotes describes the keys of config.File.DefaultedKeys that occur once, and how to get their former default.
var defaultNotes = map[string]string{
	"keep.failed":              "the failed mail of your own clients is retained for up to 7 days; write 0s to keep none",
	"retry_limits.per_message": "each message gets the whole retry time; write false to count it from the first failure of its host",
	"outage_wait":              "your own clients wait up to 45s for an outage to end; write 0s, or list clients that have other servers in no_wait",
	"next_hop_check.interval":  "each node tries the hosts that routers name every 15m; write 0s to turn that off",
}

// upgradeReview collects the notes of UpgradeNotes.
type upgradeReview struct {
	*config.File
	notes []string
}

// UpgradeNotes names the entries of f that the releases before format version 14 have treated differently.
func UpgradeNotes(f *config.File) []string {
	u := upgradeReview{File: f}
	for _, path := range f.DefaultedKeys() {
		u.addNote(path, "%s is unset, so %s", path, cmp.Or(defaultNotes[path], `"ca" turns STARTTLS on; write starttls: false if the server has no TLS`))
	}
	for i := range f.Routers {
		path := "routers[" + strconv.Itoa(i) + "]"
		u.reviewAliases(path, &f.Routers[i])
		u.reviewTLS(path, &f.Routers[i])
	}
	for i, d := range f.DKIM {
		if !TestsClient(f, d.If) {
			u.addNote("dkim["+strconv.Itoa(i)+"]", `DKIM rule %s signs for the author's domain only the mail of your own clients; to sign for others, name them in "if"`, d.Name)
		}
	}
	for _, x := range f.Expressions() {
		if f.Env().DependsOnHeloCase(x.Text) {
			u.addNote(x.Path, "the test of client.helo in %s ignores case: %s", x.Path, strings.Join(strings.Fields(x.Text), " "))
		}
	}
	for i := range f.Listeners {
		u.reviewListener("listeners["+strconv.Itoa(i)+"]", &f.Listeners[i])
	}
	return u.notes
}

// addNote adds a note at the position of a key.
func (u *upgradeReview) addNote(path, format string, args ...any) {
	u.notes = append(u.notes, u.ErrorAt(path, "note: after the upgrade, "+fmt.Sprintf(format, args...)).Error())
}

// reviewAliases adds an upgrade note if router r has alias keys without a domain and can match a recipient in any
// domain. Such keys apply only to our own domains.
func (u *upgradeReview) reviewAliases(path string, r *config.Router) {
	if r.Redirect == nil || r.Redirect.Key != "" || r.Redirect.Data != "" {
		return
	}
	unknown := &policy.Input{Rcpt: unknownRecipient(), Fields: policy.Fields{Queries: policy.NewOfflineCache()}}
	canMatch, _ := policy.PartialEvaluator{Env: u.Env(), Input: unknown, KnownVariables: []string{"rcpt"}}.EvalCondition(r.If)
	analysis := u.Env().NewAnalyzer().Analyze(r.If)
	if !canMatch || (analysis.Uses("rcpt") && analysis.Uses("lists", "lookups") && !analysis.Uses("client", "sender")) {
		return // tables are not loaded here, and one that is searched for the recipient selects it
	}
	keys, complete := u.bareKeys(r.Redirect)
	if len(keys) == 0 && complete {
		return
	}
	slices.Sort(keys)
	keyList := ""
	if len(keys) > maxNamedKeys {
		keys = append(keys[:maxNamedKeys], "...")
	}
	if len(keys) > 0 {
		keyList = " (" + mail.Printable(strings.Join(keys, ", ")) + ")"
	}
	u.addNote(path, `router %s applies alias keys without a domain%s only to host names, qualify_domain and domains that you accept from the internet; name any other domain in its "if"`, r.Name, keyList)
}

// bareKeys returns the keys without a domain in a router's files. complete is false if a table cannot be listed.
func (u *upgradeReview) bareKeys(r *value.Redirect) (keys []string, complete bool) {
	complete = true
	add := func(key, _ string) {
		if !strings.Contains(key, "@") {
			keys = append(keys, key)
		}
	}
	files := aliases.Files{Now: time.Now, Memo: u.Memo(), OnErrors: func(string, []aliases.LineProblem) {}}
	for _, path := range r.Files {
		t, err := files.Table(path)
		if err != nil {
			complete = false
			continue
		}
		for key := range t.All {
			add(key, "")
		}
	}
	for _, name := range r.Lookups {
		if l := findLookup(u.File, name); l != nil && l.File != "" && l.Form == "" {
			table.Scan(l.File, table.Options{Tag: l.Tag}, add)
		} else {
			complete = false
		}
	}
	return keys, complete
}

// reviewTLS notes a router whose named hosts must pass verification because of a transport's CA.
func (u *upgradeReview) reviewTLS(path string, r *config.Router) {
	verifies := u.impliesVerification(r)
	for i := range r.Upstreams {
		verifies = verifies || u.impliesVerification(r.UpstreamRouter(i))
	}
	if verifies {
		u.addNote(path, `router %s requires a valid certificate from the hosts that it names, because their transport has tls.ca; write tls: try if they have none`, r.Name)
	}
}

// impliesVerification reports whether a router without tls may use a transport that has a CA for a named host.
func (u *upgradeReview) impliesVerification(r *config.Router) bool {
	hosts := slices.Concat(slices.Concat(r.Hosts...), r.Fallback)
	hasNamedHost := slices.ContainsFunc(hosts, func(host string) bool { return !strings.HasSuffix(strings.ToLower(host), "/mx") })
	// A computed host may select another transport.
	maySwitch := slices.ContainsFunc(hosts, config.HasExpression)
	return r.TLS == "" && hasNamedHost && slices.ContainsFunc(u.Transports, func(t config.Transport) bool {
		return t.SMTP != nil && t.SMTP.TLS.CA != "" && (maySwitch || t.Name == cmp.Or(r.Transport, "smtp"))
	})
}

// reviewListener notes a listener that has passed on Bcc headers, or has deduplicated the mail of all logins.
func (u *upgradeReview) reviewListener(path string, l *value.Listener) {
	if keepsBcc(l) {
		u.addNote(path, "listener %s removes Bcc and Resent-Bcc from all mail of your own clients; to keep them, list the client in strict or write submission.headers_remove: []", l.Name)
	}
	if len(l.Logins) > 0 && l.Deduplicate != "off" {
		u.addNote(path, "listener %s deduplicates the mail of an authenticated client only if it is in the network that deduplicate names", l.Name)
	}
}

// keepsBcc reports whether a listener's submission settings by themselves leave a Bcc header in some client's mail,
// without asking for that.
func keepsBcc(l *value.Listener) bool {
	s := l.Submission
	if s == nil {
		return true
	}
	if s.HeadersRemove == nil {
		return s.From != ""
	}
	removesBcc := slices.ContainsFunc(s.HeadersRemove, func(name string) bool { return strings.EqualFold(name, "Bcc") })
	return len(s.HeadersRemove) > 0 && (s.From != "" || !removesBcc)
}
