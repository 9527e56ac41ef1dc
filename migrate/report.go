package migrate

import (
	"cmp"
	"fmt"
	"io"
	"slices"
	"strings"

	"quorumta/internal/lazyregexp"
	"quorumta/mail"
)

// Outcome is the outcome of converting one line of the source configuration.
type Outcome string

// Conversion outcomes. The first four are decisions for the administrator. Rerouted means that mail may go to other
// recipients or hosts, and Changed that its sender, headers or encryption may differ. MorePermissive means that mail
// that the original blocks may be accepted, and Stricter that more mail may be deferred or rejected. Omitted and
// Partial are only for settings that have none of these effects.
const (
	Rerouted       Outcome = "goes elsewhere"
	Changed        Outcome = "changes mail"
	MorePermissive Outcome = "more open"
	Stricter       Outcome = "stricter"
	Omitted        Outcome = "left out"
	Partial        Outcome = "partly"
	Converted      Outcome = "taken"
)

// outcomeOrder lists the outcomes in report order, with those that need a decision first.
var outcomeOrder = []Outcome{Rerouted, Changed, MorePermissive, Stricter, Converted, Omitted, Partial}

// IsDecision reports whether the administrator must act on or accept the outcome before switching.
func (o Outcome) IsDecision() bool { return o != Converted && o != Omitted && o != Partial }

// ReportEntry is one entry of the report: the outcome for a line of the source configuration.
type ReportEntry struct {
	File string `json:"file"`
	// Line is 0 if the entry is about a default or the whole file.
	Line int `json:"line"`
	// Option is the source option, with its value if that is needed to identify it.
	Option  string  `json:"what"`
	Outcome Outcome `json:"fate"`
	// Reason names the generated setting, or explains why the line was omitted and what to do about it.
	Reason string `json:"why"`
	// IsGeneral marks a difference between the two programs that does not depend on the configuration.
	IsGeneral bool `json:"general,omitempty"`
	// Parent names the router, transport or ACL statement that contains the line, if any.
	Parent string `json:"-"`
	// PlaceholderCause says why the line could not be converted, if a placeholder rule defers its mail.
	PlaceholderCause string `json:"-"`
}

// Report lists the outcome for each line of the source configuration.
type Report []ReportEntry

// NotNeededPrefix starts the explanation of a converted line that produces no setting.
const NotNeededPrefix = "not needed: "

// maskedValue replaces a secret in the report.
const maskedValue = "(hidden)"

// secretPattern matches settings that contain passwords. Its groups capture the text before the secret.
var secretPattern = lazyregexp.New(`^((?:hide )?(?:client_send|client_secret|server_secret|\w+sql_servers)\s*=\s*).*|(_password_maps = .*?\b(?:static|inline):).*|(\bpass=)(?:"[^"]*"|\S+)`)

// AddEntry adds l to the report with its passwords masked, unless the report already has that line.
func (r *Result) AddEntry(l ReportEntry) {
	for _, text := range []*string{&l.Option, &l.Reason, &l.PlaceholderCause} {
		*text = secretPattern.ReplaceAllString(*text, "$1$2$3"+maskedValue)
	}
	if r.reported[l] {
		return
	}
	if r.reported == nil {
		r.reported = map[ReportEntry]bool{}
	}
	r.reported[l] = true
	r.Report = append(r.Report, l)
}

// ReportGeneral adds a difference that every import from a program has. path is that program's configuration file.
func (r *Result) ReportGeneral(path, subject, reason string) {
	r.AddEntry(ReportEntry{File: path, Option: subject, Outcome: Partial, Reason: reason, IsGeneral: true})
}

// ReportCommonDifferences adds the general differences from all three programs.
func (r *Result) ReportCommonDifferences(path string) {
	r.ReportGeneral(path, "outbound TLS", "DANE and MTA-STS are enforced for domains that publish them; see routers[].dane and routers[].mta_sts")
	r.ReportGeneral(path, "inbound TLS", "clients need TLS 1.2 or later with ECDHE; TLS 1.0, TLS 1.1, RSA key exchange and 3DES fail unless listeners[].tls.min and "+
		"listeners[].tls.ciphers allow them, and DHE and anonymous ciphers always fail (see \"Legacy clients\" in docs/security.md)")
	r.ReportGeneral(path, "AUTH mechanisms", "clients can send a password only with PLAIN or LOGIN; CRAM-MD5, DIGEST-MD5, NTLM, GSSAPI, SCRAM and OAuth are not offered, "+
		"even if Dovecot or Cyrus SASL has them, so look for clients that use them in the old server's log")
	r.ReportGeneral(path, "letter case", "the domains of envelope addresses are converted to lowercase")
	r.ReportGeneral(path, "client names", "they are looked up only in DNS, not in /etc/hosts")
	r.ReportGeneral(path, "generated text", "bounces, SMTP replies, message IDs and the headers that record a delivery, such as Received, are worded differently, and mail loops end at limits.received")
}

// The longest option and explanation in a report entry, in bytes.
const (
	maxOptionBytes = 160
	maxReasonBytes = 450
)

// shortenMiddle returns text with its middle left out if it is longer than limit bytes. It cuts between words if possible.
func shortenMiddle(text string, limit int) string {
	const gap = " … "
	if len(text) <= limit {
		return text
	}
	// Two thirds of the kept text come from the start, and one third from the end.
	keep := limit - len(gap)
	head := text[:keep-keep/3]
	tail := text[len(text)-keep/3:]
	if i := strings.LastIndexByte(head, ' '); i > 0 {
		head = head[:i]
	}
	if _, rest, found := strings.Cut(tail, " "); found {
		tail = rest
	}
	return strings.ToValidUTF8(head, "") + gap + strings.ToValidUTF8(tail, "")
}

// Sorted returns the report ordered by outcome, then by file and line, with the decisions first and the general
// differences last. It merges the cipher settings into one line, and shortens long entries.
func (r Report) Sorted() Report {
	read := map[string]int{}
	for _, l := range r {
		if _, exists := read[l.File]; !exists {
			read[l.File] = len(read)
		}
	}
	sorted := Report{}
	first := map[ReportEntry]int{} // for the same setting, any other outcome overrides Converted
	for _, l := range r {
		key := ReportEntry{File: l.File, Line: l.Line, Option: l.Option}
		same, exists := first[key]
		switch {
		case !exists || (l.Outcome != Converted && sorted[same].Outcome != Converted):
			first[key] = len(sorted)
			sorted = append(sorted, l)
		case sorted[same].Outcome == Converted && l.Outcome != Converted:
			sorted[same] = l
		}
	}
	sorted = mergeCipherLines(sorted)
	slices.SortStableFunc(sorted, func(a, b ReportEntry) int {
		return cmp.Or(cmp.Compare(a.rank(), b.rank()), cmp.Compare(read[a.File], read[b.File]), cmp.Compare(a.Line, b.Line))
	})
	for i := range sorted {
		sorted[i].Option = shortenMiddle(sorted[i].Option, maxOptionBytes)
		sorted[i].Reason = shortenMiddle(sorted[i].Reason, maxReasonBytes)
	}
	return sorted
}

// rank returns the position of the line's kind in the report.
func (l ReportEntry) rank() int {
	if l.IsGeneral {
		return len(outcomeOrder)
	}
	return slices.Index(outcomeOrder, l.Outcome)
}

// cipherSetting matches settings for TLS protocol versions, cipher suites and curves.
var cipherSetting = lazyregexp.New(`(?i)^(\w*(cipher|tls\w*_protocols|_eecdh|_dh\w*(file|param)|dhparam|tls_ssl_options|openssl_options|gnutls_|tls_dh_|tls_eccurve)\w*|tls_\w*cipherlist)\b`)

// mergeCipherLines replaces the lines about unconverted cipher settings with a single line that lists them.
func mergeCipherLines(list Report) Report {
	var names []string
	var first ReportEntry
	rest := slices.DeleteFunc(slices.Clone(list), func(l ReportEntry) bool {
		if !cipherSetting.MatchString(l.Option) || (l.Outcome == Converted && !strings.HasPrefix(l.Reason, NotNeededPrefix)) {
			return false
		}
		name, _, _ := strings.Cut(l.Option, " ")
		names = append(names, name)
		if len(names) == 1 {
			first = l
		}
		return true
	})
	if len(names) == 0 {
		return list
	}
	outcome := Omitted
	if slices.ContainsFunc(names, selectsPeers.MatchString) {
		outcome = Changed
	}
	return append(rest, ReportEntry{
		File: first.File, Line: first.Line, Option: "ciphers: " + strings.Join(names, ", "), Outcome: outcome,
		Reason: "cipher and protocol settings are not converted; TLS 1.2 and 1.3 with secure ciphers are used by default, and tls.min and tls.ciphers on a listener allow older clients",
	})
}

// selectsPeers matches the cipher settings that decide with which peers TLS is possible.
var selectsPeers = lazyregexp.New(`(?i)protocols|ciphers|(high|medium|low)_cipherlist|openssl_options`)

// Count returns the number of lines with outcome f.
func (r Report) Count(f Outcome) int {
	return len(r.matching(func(l ReportEntry) bool { return l.Outcome == f }))
}

// matching returns the lines that is selects.
func (r Report) matching(selects func(ReportEntry) bool) Report {
	return slices.DeleteFunc(slices.Clone(r), func(l ReportEntry) bool { return !selects(l) })
}

// String formats the entry as "file:line: outcome: setting: explanation", without a line that is 0.
func (l ReportEntry) String() string {
	position := l.File
	if l.Line > 0 {
		position += fmt.Sprint(":", l.Line)
	}
	return fmt.Sprintf("%s: %s: %s: %s", position, l.Outcome, mail.Printable(l.Option), mail.Printable(l.Reason))
}

// Print writes the sorted entries and a summary as text, without a verdict.
func (r Report) Print(w io.Writer) error {
	r = r.Sorted()
	for _, l := range r {
		if _, err := fmt.Fprintln(w, l); err != nil {
			return err
		}
	}
	_, err := fmt.Fprintln(w, r.summary())
	return err
}

// summary returns a line with the number of entries for each outcome.
func (r Report) summary() string {
	return fmt.Sprintf("Summary: %d taken (fully converted), %d partly (converted with differences), %d left out (not converted), %d stricter (may defer or reject more mail), %d more open (may accept more mail), %d changes mail (may change its sender, headers or encryption), %d goes elsewhere (may route mail differently)",
		r.Count(Converted), r.Count(Partial), r.Count(Omitted), r.Count(Stricter), r.Count(MorePermissive), r.Count(Changed), r.Count(Rerouted))
}
