package syntax

import (
	"cmp"
	"net/netip"
	"slices"
	"strings"
	"time"
	"unicode"

	"quorumta/internal/textutil"
	"quorumta/mail"
	"quorumta/queue/summary"
)

const (
	// maxQueryLen limits a search in bytes, and maxWords its number of words.
	maxQueryLen = 2000
	maxWords    = 30
)

// token is a token delimited by white space or quotation marks.
type token struct {
	negated bool
	key     string
	text    string
	quoted  bool
}

// isBare reports whether w has neither a key nor quotation marks.
func (w token) isBare() bool { return w.key == "" && !w.quoted }

// isWholeName reports whether w is a name in angle brackets, or a domain with a dot after an @.
func (w token) isWholeName() bool {
	isDomain := strings.HasPrefix(w.text, "@") && strings.Contains(w.text, ".")
	return isDomain || (strings.HasPrefix(w.text, "<") && strings.HasSuffix(w.text, ">"))
}

// signedText returns the text of w with its minus sign, which may belong to a time zone such as -03.
func (w token) signedText() string {
	if w.negated {
		return "-" + w.text
	}
	return w.text
}

// joinWords returns the value of a term that consists of one or more words.
func joinWords(list []token) string {
	var text strings.Builder
	text.WriteString(list[0].text)
	for _, w := range list[1:] {
		text.WriteString(" " + w.signedText())
	}
	return text.String()
}

// Parse parses a search string. Times are interpreted relative to now, in its location. Errors explain how to
// correct the input. It refuses terms that could match more than was meant, so the result can select mail for a change.
func Parse(text string, now time.Time) (Query, error) { return parse(text, now, false) }

// ParseLenient is like Parse for a search that changes nothing. It ignores the asterisks around a word, as in
// subject:Invoice*, and takes the end of "since:mon until:00:00" to be the latest such time.
func ParseLenient(text string, now time.Time) (Query, error) { return parse(text, now, true) }

// parse implements Parse and ParseLenient.
func parse(text string, now time.Time, lenient bool) (Query, error) {
	var q Query
	if len(text) > maxQueryLen {
		return q, syntaxErrorf("a search is limited to %d characters", maxQueryLen)
	}
	list, err := tokenize(text)
	if err != nil {
		return q, err
	}
	if len(list) > maxWords {
		return q, syntaxErrorf("a search is limited to %d words; a phrase in quotation marks counts as one word", maxWords)
	}
	var typed []string // the text of each term
	for len(list) > 0 {
		t, consumed, err := parseTerm(list, now)
		if err == nil {
			err = checkLiteral(t, list, lenient)
		}
		if err != nil {
			return q, err
		}
		if t.Kind != Accepted && t.Text == "" { // it would match every message that lacks the field
			return q, syntaxErrorf("cannot search for %q: it contains no name", list[0].text)
		}
		t.Negated = list[0].negated
		t.Whole = t.Negated && list[0].isWholeName()
		q.Terms = append(q.Terms, t)
		typed = append(typed, joinWords(list[:consumed]))
		list = list[consumed:]
	}
	if err := q.checkPeriod(typed, now, lenient); err != nil {
		return Query{}, err
	}
	return q, nil
}

// parseTerm parses the term at the start of list, and returns it with the number of words consumed.
func parseTerm(list []token, now time.Time) (Term, int, error) {
	w := list[0]
	switch {
	case w.key == "since", w.key == "until":
		return parseTimeLimit(list, now)
	case w.key != "":
		t, err := parseKeyed(w, now)
		return t, 1, err
	case !w.quoted:
		if t, consumed, err := parseTimeTerm(list, now); consumed > 0 {
			return t, consumed, err
		}
	}
	t, err := parseUnkeyed(w)
	return t, 1, err
}

// closingQuote maps each opening quotation mark to its closing one.
var closingQuote = map[rune]rune{'"': '"', '“': '”', '„': '“', '«': '»'}

// tokenize splits a search string into words, each with its negation, key and quoting.
func tokenize(text string) ([]token, error) {
	var list []token
	rest := []rune(text)
	for {
		for len(rest) > 0 && unicode.IsSpace(rest[0]) {
			rest = rest[1:]
		}
		if len(rest) == 0 {
			return list, nil
		}
		var w token
		if len(rest) > 1 && strings.ContainsRune("-−–", rest[0]) && !unicode.IsSpace(rest[1]) {
			w.negated = true
			rest = rest[1:]
		}
		end := 0
		// A word ends at a space, or at a quotation mark that starts the word or follows its key.
		for end < len(rest) && !unicode.IsSpace(rest[end]) && !(closingQuote[rest[end]] != 0 && (end == 0 || rest[end-1] == ':')) {
			end++
		}
		w.key, w.text = cutKey(string(rest[:end]))
		rest = rest[end:]
		if len(rest) > 0 && !unicode.IsSpace(rest[0]) {
			closing := closingQuote[rest[0]]
			length := slices.IndexFunc(rest[1:], func(r rune) bool { return r == closing || r == '"' || r == '”' })
			if length < 0 {
				return nil, syntaxErrorf("missing closing quotation mark: %s", string(rest))
			}
			w.text += string(rest[1 : 1+length])
			w.quoted = true
			rest = rest[length+2:]
		}
		list = append(list, w)
	}
}

// cutKey splits a word into its lowercase key, if any, and its value. An IPv6 address or network has no key.
func cutKey(s string) (key, text string) {
	key, text, ok := strings.Cut(s, ":")
	address, _, _ := strings.Cut(s, "/")
	if _, err := netip.ParseAddr(address); err == nil || !ok || key == "" {
		return "", s
	}
	if strings.EqualFold(key, apiKey) { // any other word with a hyphen is text, such as the name of a header
		return apiKey, text
	}
	for _, r := range key {
		if !unicode.IsLetter(r) && r != '_' {
			return "", s
		}
	}
	return strings.ToLower(key), text
}

// apiKey is the search key for terms of the kind App. The search key "app" is short for "application".
const apiKey = "api-key"

// keys lists the valid search keys, in the order shown in errors.
var keys = []string{"to", "from", "subject", "host", "hop", "reply", "client", "login", apiKey, "app", "application", "tag", "is", "since", "until"}

// keySynonyms maps other programs' search keys to ours, for hints.
var keySynonyms = map[string]string{
	"sender": "from", "mailfrom": "from", "recipient": "to", "rcpt": "to", "state": "is", "status": "is", "server": "host", "mx": "host",
	"ip": "client", "user": "login", "after": "since", "before": "until", "newer_than": "since", "older_than": "until", "error": "reply",
}

// parseKeyed parses a key:value word into a term.
func parseKeyed(w token, now time.Time) (Term, error) {
	if !slices.Contains(keys, w.key) {
		hint := ""
		if suggestion := nearestKey(w.key); suggestion != "" {
			hint = "; did you mean " + suggestion + ":?"
		}
		return Term{}, syntaxErrorf("unknown search key %q%s The keys are %s. To search for text that contains a colon, put it in quotation marks",
			w.key, hintOrFullStop(hint), strings.Join(keys, ", "))
	}
	if strings.TrimSpace(w.text) == "" {
		return Term{}, syntaxErrorf("the search key %q needs a value directly after the colon, as in %s", w.key, examples[w.key])
	}
	kind := Kind(w.key)
	switch w.key {
	case apiKey:
		kind = App
	case "app":
		kind = Application
	}
	switch kind {
	case To, From, Host, Client:
		return addressTerm(kind, w.text)
	case NextHop:
		return nextHopTerm(w)
	case Subject, Reply:
		return textTerm(kind, w.text)
	case Login, App, Application:
		if kind == Login || (kind == App && !strings.Contains(w.text, ":")) {
			return Term{Kind: kind, Text: mail.Fold(w.text)}, nil
		}
		return ApplicationTerm(w.text)
	case Tag:
		return Term{Kind: kind, Text: strings.ToLower(w.text)}, nil
	case Is:
		return stateTerm(w.text)
	}
	from, until, err := ParseTime(w.text, now)
	if err != nil {
		return Term{}, syntaxErrorf("%s: %w", w.key, err)
	}
	if w.key == "since" {
		return Term{Kind: Accepted, From: from}, nil
	}
	return Term{Kind: Accepted, Until: until}, nil
}

// ApplicationTerm returns the term that matches the mail of an application.
func ApplicationTerm(text string) (Term, error) {
	app, err := mail.ParseApplication(text)
	return Term{Kind: Application, Text: app.String()}, err
}

// hintOrFullStop returns hint, or a period to end the sentence if it is empty.
func hintOrFullStop(hint string) string {
	if hint == "" {
		return "."
	}
	return hint
}

// examples show how a key is used.
var examples = map[string]string{
	"to": "to:maria@campus.example", "from": "from:shop.example", "subject": `subject:"Invoice 2217"`, "host": "host:mx1.campus.example",
	"reply": `reply:"mailbox is full"`, "client": "client:192.0.2.14", "login": "login:lena", "app": "app:shop", "tag": "tag:order=77", "is": "is:deferred",
	apiKey: "api-key:shop", "application": "application:login:lena", "since": "since:2d", "until": "until:12-16", "hop": "hop:smtp.provider.example:587",
}

// nearestKey returns the valid key that typed is probably a synonym or misspelling of, or "".
func nearestKey(typed string) string {
	if key := keySynonyms[typed]; key != "" {
		return key
	}
	best := ""
	minDistance := 3 // suggest only keys that are at most two edits away
	for _, key := range keys {
		if d := textutil.EditDistance(typed, key); d < minDistance && d < len(key) {
			best = key
			minDistance = d
		}
	}
	return best
}

// addressTerm returns a term for an address, domain or host, after validating and folding text.
func addressTerm(kind Kind, text string) (Term, error) {
	if kind == From && text == "<>" {
		return Term{Kind: From, Text: "<>"}, nil
	}
	if ip, err := netip.ParseAddr(text); err == nil {
		return Term{Kind: kind, Text: ip.Unmap().String()}, nil
	}
	check := textutil.CheckLiteralName
	if kind == Host || kind == Client {
		check = textutil.CheckLiteralHost
	}
	if err := check(text); err != nil {
		return Term{}, syntaxErrorf("cannot search for %q: %w", text, err)
	}
	if problem := mail.SyntaxProblem(text); problem != "" {
		return Term{}, syntaxErrorf("%q is not a valid address or domain: %s", text, problem)
	}
	return Term{Kind: kind, Text: mail.Fold(text)}, nil
}

// textTerm returns a term that matches the normalized words of text.
func textTerm(kind Kind, text string) (Term, error) {
	plain := Normalize(text)
	if plain == "" {
		return Term{}, syntaxErrorf("cannot search for %q: it contains no letters or digits", text)
	}
	return Term{Kind: kind, Text: plain}, nil
}

// stateSynonyms maps the names in queue listings and in the web UI to the values of "is:".
var stateSynonyms = map[string]string{"in flight": string(summary.Sending), "waiting": string(summary.Due), "rejected": Rejected}

// stateTerm parses the value of "is:", accepting synonyms.
func stateTerm(text string) (Term, error) {
	name := strings.Join(strings.FieldsFunc(strings.ToLower(text), func(r rune) bool { return r == '_' || r == '-' || r == ' ' }), " ")
	name = cmp.Or(stateSynonyms[name], name)
	var states []string
	for _, s := range summary.States() {
		states = append(states, string(s))
	}
	if !slices.Contains(append(states, Queued, Completed, Rejected, Discarded, Suppressed, Generated), name) {
		return Term{}, syntaxErrorf("unknown state %q. The states are %s. You can also use open (still queued), ended (completed), refused (not accepted), "+
			"discarded (by a rule, before it was queued), suppressed or generated (by the relay)", text, strings.Join(states, ", "))
	}
	return Term{Kind: Is, Text: name}, nil
}

// parseUnkeyed parses a word without a key, inferring the kind of term from its form.
func parseUnkeyed(w token) (Term, error) {
	text := w.text
	if w.quoted {
		return textTerm(Text, text)
	}
	if inner, ok := strings.CutPrefix(text, "<"); ok {
		inner, ok = strings.CutSuffix(inner, ">")
		switch {
		case !ok:
			return Term{}, syntaxErrorf("%q is missing the closing \">\"", text)
		case inner == "":
			return Term{Kind: From, Text: "<>"}, nil
		}
		return Term{Kind: HeaderID, Text: strings.ToLower(inner)}, nil
	}
	if id, err := mail.ParseMessageID(text); err == nil {
		return Term{Kind: ID, Text: string(id)}, nil
	}
	if _, err := netip.ParseAddr(text); err == nil {
		return addressTerm(DomainOrHost, text)
	}
	if at := strings.LastIndexByte(text, '@'); at > 0 {
		return addressTerm(Address, text)
	} else if at == 0 {
		return addressTerm(DomainOrHost, text)
	}
	if isDomain(text) {
		return addressTerm(DomainOrHost, text)
	}
	t, err := textTerm(Text, text)
	t.Word = strings.ToLower(text)
	return t, err
}

// isDomain reports whether text looks like a domain or host name: it has a dot, and its last label contains a
// letter.
func isDomain(text string) bool {
	text = strings.TrimSuffix(text, ".")
	last := strings.LastIndexByte(text, '.')
	return last > 0 && strings.ContainsFunc(text[last:], unicode.IsLetter) && mail.SyntaxProblem(text) == "" &&
		!strings.ContainsFunc(text, func(r rune) bool {
			return !unicode.IsLetter(r) && !unicode.IsDigit(r) && !unicode.IsMark(r) && r != '.' && r != '-' && r != '_'
		})
}
