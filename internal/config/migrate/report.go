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

// Fate is what became of a line.
type Fate string

// What may become of a line. Elsewhere is said where mail goes to other people or places. Open is said where mail comes in that was kept out.
// Stricter is said where mail is deferred or refused because what would let it in, or
// keep some of it out, cannot be said.
const (
	Elsewhere Fate = "goes elsewhere"
	Open      Fate = "more open"
	Stricter  Fate = "stricter"
	LeftOut   Fate = "left out"
	Partly    Fate = "partly"
	Taken     Fate = "taken"
)

// order has the fates as a reader wants them: what needs a decision comes first.
var order = []Fate{Elsewhere, Open, Stricter, LeftOut, Partly, Taken}

// Line says what became of a line of the old configuration.
type Line struct {
	File string `json:"file"`
	Line int    `json:"line"`
	// What is the option, with its value where that tells one from the other.
	What string `json:"what"`
	Fate Fate   `json:"fate"`
	// Why says where it went, or why it is left out and what to do.
	Why string `json:"why"`
	// Of names the router, transport or statement that the line is a part of, if any.
	Of string `json:"-"`
}

// Report tells of each line.
type Report []Line

// NoEffect is said of a setting that nothing was made of.
const NoEffect = "there is no equivalent setting, so it is ignored"

// hidden stands for a secret.
const hidden = "(hidden)"

// secret finds settings with passwords; its groups are what stands before them.
var secret = regexp.MustCompile(`^((?:hide )?(?:client_send|client_secret|server_secret|\w+sql_servers)\s*=\s*).*|(_password_maps = .*?\b(?:static|inline):).*|(\bpass=)(?:"[^"]*"|\S+)`)

// Note adds a line to the report, once, and without passwords.
func (r *Result) Note(l Line) {
	l.What, l.Why = secret.ReplaceAllString(l.What, "$1$2$3"+hidden), secret.ReplaceAllString(l.Why, "$1$2$3"+hidden)
	if r.noted[l] {
		return
	}
	if r.noted == nil {
		r.noted = map[Line]bool{}
	}
	r.noted[l] = true
	r.Report = append(r.Report, l)
}

// Sorted is the report with what needs a decision first, each part in the order in
// which the files were read.
func (r Report) Sorted() Report {
	read := map[string]int{}
	for _, l := range r {
		if _, there := read[l.File]; !there {
			read[l.File] = len(read)
		}
	}
	sorted := Report{}
	first := map[Line]int{} // of those about one thing what is worse than taken counts
	for _, l := range r {
		about := Line{File: l.File, Line: l.Line, What: l.What}
		same, there := first[about]
		switch {
		case !there || l.Fate != Taken && sorted[same].Fate != Taken:
			first[about] = len(sorted)
			sorted = append(sorted, l)
		case sorted[same].Fate == Taken && l.Fate != Taken:
			sorted[same] = l
		}
	}
	sorted = inOneLine(sorted)
	slices.SortStableFunc(sorted, func(a, b Line) int {
		return cmp.Or(
			cmp.Compare(ofCiphers(a), ofCiphers(b)),
			cmp.Compare(slices.Index(order, a.Fate), slices.Index(order, b.Fate)),
			cmp.Compare(read[a.File], read[b.File]), cmp.Compare(a.Line, b.Line))
	})
	return sorted
}

// ciphered finds settings of how TLS is made: versions, suites, curves.
var ciphered = regexp.MustCompile(`(?i)^(\w*(cipher|tls\w*_protocols|_eecdh|_dh\w*(file|param)|dhparam|tls_ssl_options|openssl_options|gnutls_|tls_dh_|tls_eccurve)\w*|tls_\w*cipherlist)\b`)

// inOneLine has one line in the place of all about ciphers that nothing was made of.
func inOneLine(list Report) Report {
	var names []string
	var first Line
	rest := slices.DeleteFunc(slices.Clone(list), func(l Line) bool {
		if !ciphered.MatchString(l.What) || l.Fate == Taken && !strings.HasPrefix(l.Why, "not needed") {
			return false
		}
		name, _, _ := strings.Cut(l.What, " ")
		if names = append(names, name); len(names) == 1 {
			first = l
		}
		return true
	})
	if len(names) == 0 {
		return list
	}
	return append(rest, Line{File: first.File, Line: first.Line, What: ciphers + ": " + strings.Join(names, ", "), Fate: LeftOut, Why: "cipher and protocol settings are not converted; TLS 1.2 and 1.3 with secure ciphers are used by default, and tls.min and tls.ciphers on a listener allow older clients"})
}

// ciphers begins the line about them.
const ciphers = "ciphers"

// ofCiphers is 1 for that line, which comes last.
func ofCiphers(l Line) int {
	if strings.HasPrefix(l.What, ciphers+": ") {
		return 1
	}
	return 0
}

// Count is how many lines have a fate.
func (r Report) Count(f Fate) int {
	n := 0
	for _, l := range r {
		if l.Fate == f {
			n++
		}
	}
	return n
}

// Print writes the report for people.
func (r Report) Print(w io.Writer) error {
	r = r.Sorted()
	for _, l := range r {
		if _, err := fmt.Fprintf(w, "%s:%d: %s: %s: %s\n", l.File, l.Line, l.Fate, mail.Printable(l.What), mail.Printable(l.Why)); err != nil {
			return err
		}
	}
	_, err := fmt.Fprintf(w, "Summary: %d taken (fully converted), %d partly (converted with differences), %d left out (not converted), %d stricter (may defer or reject more mail), %d more open (may accept more mail), %d goes elsewhere (may route mail differently)\n",
		r.Count(Taken), r.Count(Partly), r.Count(LeftOut), r.Count(Stricter), r.Count(Open), r.Count(Elsewhere))
	return err
}
