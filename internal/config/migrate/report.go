package migrate

import (
	"cmp"
	"fmt"
	"io"
	"regexp"
	"slices"
	"strings"

	"quorumta/mail"
)

// Outcome is the outcome of converting one line of the source configuration.
type Outcome string

// Conversion outcomes. Rerouted means that mail may go to other recipients or hosts. MorePermissive means that mail
// that used to be blocked may be accepted. Stricter means that more mail may be deferred or rejected, because
// a permission or restriction could not be converted.
const (
	Rerouted       Outcome = "goes elsewhere"
	MorePermissive Outcome = "more open"
	Stricter       Outcome = "stricter"
	Omitted        Outcome = "left out"
	Partial        Outcome = "partly"
	Converted      Outcome = "taken"
)

// outcomeOrder lists the outcomes in report order, with those that need a decision first.
var outcomeOrder = []Outcome{Rerouted, MorePermissive, Stricter, Omitted, Partial, Converted}

// Line is one entry of the report: the outcome for a line of the source configuration.
type Line struct {
	File string `json:"file"`
	Line int    `json:"line"`
	// Option is the source option, with its value if that is needed to identify it.
	Option  string  `json:"what"`
	Outcome Outcome `json:"fate"`
	// Reason names the generated setting, or explains why the line was omitted and what to do about it.
	Reason string `json:"why"`
	// Parent names the router, transport or ACL statement that contains the line, if any.
	Parent string `json:"-"`
}

// Report lists the outcome for each line of the source configuration.
type Report []Line

// NotNeeded starts the explanation of a converted line that produces no setting.
const NotNeeded = "not needed: "

// hidden replaces a secret in the report.
const hidden = "(hidden)"

// secret matches settings that contain passwords. Its groups capture the text before the secret.
var secret = regexp.MustCompile(`^((?:hide )?(?:client_send|client_secret|server_secret|\w+sql_servers)\s*=\s*).*|(_password_maps = .*?\b(?:static|inline):).*|(\bpass=)(?:"[^"]*"|\S+)`)

// Note adds l to the report with its passwords masked, unless the report already has that line.
func (r *Result) Note(l Line) {
	l.Option, l.Reason = secret.ReplaceAllString(l.Option, "$1$2$3"+hidden), secret.ReplaceAllString(l.Reason, "$1$2$3"+hidden)
	if r.reported[l] {
		return
	}
	if r.reported == nil {
		r.reported = map[Line]bool{}
	}
	r.reported[l] = true
	r.Report = append(r.Report, l)
}

// Sorted returns the report ordered by outcome, most urgent first, then by file and line. It merges the cipher
// settings into one final line.
func (r Report) Sorted() Report {
	read := map[string]int{}
	for _, l := range r {
		if _, exists := read[l.File]; !exists {
			read[l.File] = len(read)
		}
	}
	sorted := Report{}
	first := map[Line]int{} // for the same setting, any other outcome overrides Converted
	for _, l := range r {
		key := Line{File: l.File, Line: l.Line, Option: l.Option}
		same, exists := first[key]
		switch {
		case !exists || l.Outcome != Converted && sorted[same].Outcome != Converted:
			first[key] = len(sorted)
			sorted = append(sorted, l)
		case sorted[same].Outcome == Converted && l.Outcome != Converted:
			sorted[same] = l
		}
	}
	sorted = mergeCipherLines(sorted)
	slices.SortStableFunc(sorted, func(a, b Line) int {
		return cmp.Or(
			cmp.Compare(cipherRank(a), cipherRank(b)),
			cmp.Compare(slices.Index(outcomeOrder, a.Outcome), slices.Index(outcomeOrder, b.Outcome)),
			cmp.Compare(read[a.File], read[b.File]), cmp.Compare(a.Line, b.Line))
	})
	return sorted
}

// cipherSetting matches settings for TLS protocol versions, cipher suites and curves.
var cipherSetting = regexp.MustCompile(`(?i)^(\w*(cipher|tls\w*_protocols|_eecdh|_dh\w*(file|param)|dhparam|tls_ssl_options|openssl_options|gnutls_|tls_dh_|tls_eccurve)\w*|tls_\w*cipherlist)\b`)

// mergeCipherLines replaces the lines about unconverted cipher settings with a single line that lists them.
func mergeCipherLines(list Report) Report {
	var names []string
	var first Line
	rest := slices.DeleteFunc(slices.Clone(list), func(l Line) bool {
		if !cipherSetting.MatchString(l.Option) || l.Outcome == Converted && !strings.HasPrefix(l.Reason, NotNeeded) {
			return false
		}
		name, _, _ := strings.Cut(l.Option, " ")
		if names = append(names, name); len(names) == 1 {
			first = l
		}
		return true
	})
	if len(names) == 0 {
		return list
	}
	return append(rest, Line{File: first.File, Line: first.Line, Option: ciphers + ": " + strings.Join(names, ", "), Outcome: Omitted, Reason: "cipher and protocol settings are not converted; TLS 1.2 and 1.3 with secure ciphers are used by default, and tls.min and tls.ciphers on a listener allow older clients"})
}

// ciphers is the prefix of the merged line about cipher settings.
const ciphers = "ciphers"

// cipherRank returns 1 for the merged cipher line and 0 for any other, so that it sorts last.
func cipherRank(l Line) int {
	if strings.HasPrefix(l.Option, ciphers+": ") {
		return 1
	}
	return 0
}

// Count returns the number of lines with outcome f.
func (r Report) Count(f Outcome) int {
	n := 0
	for _, l := range r {
		if l.Outcome == f {
			n++
		}
	}
	return n
}

// String formats the entry as "file:line: outcome: setting: explanation".
func (l Line) String() string {
	return fmt.Sprintf("%s:%d: %s: %s: %s", l.File, l.Line, l.Outcome, mail.Printable(l.Option), mail.Printable(l.Reason))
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
	return fmt.Sprintf("Summary: %d taken (fully converted), %d partly (converted with differences), %d left out (not converted), %d stricter (may defer or reject more mail), %d more open (may accept more mail), %d goes elsewhere (may route mail differently)",
		r.Count(Converted), r.Count(Partial), r.Count(Omitted), r.Count(Stricter), r.Count(MorePermissive), r.Count(Rerouted))
}
