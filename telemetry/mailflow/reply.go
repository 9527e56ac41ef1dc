package mailflow

import (
	"regexp"
	"slices"
	"strings"

	"quorumta/mail"
	"quorumta/mail/header"
	"quorumta/policy/providers"
	"quorumta/telemetry/transcript"
)

var (
	replyCodes = regexp.MustCompile(`^[2-5]\d\d\b(?:[- ][245]\.\d+\.\d+)?`)
	// wordPattern matches a run of letters and digits.
	wordPattern = regexp.MustCompile(`[\pL\pN]+`)
	// asciiWord matches what remains of a word if a server replaces other characters.
	asciiWord = regexp.MustCompile(`[a-z0-9]+`)
	// shortWord matches the words that often occur inside others by chance.
	shortWord = regexp.MustCompile(`^[a-z]{1,4}$`)
	// objectionPattern matches the words with which a deferral objects to us or to our mail.
	objectionPattern = regexp.MustCompile(`(?i) (reputation|blocked|spam|unsolicited|complaints|spf|dkim|dmarc)\b`)
	// bareDeferral matches a normalized reply that only asks for another attempt. Postfix's postscreen defers a new
	// client with "Service currently unavailable", and Exim's default for a deferral is "Temporary local problem".
	bareDeferral = regexp.MustCompile(`(?i)^45[01] (4\.\d\.[01] |4\.3\.2 )?(<@>: recipient address rejected: )?` +
		`(service currently unavailable|temporary local problem|(temporary (local )?(failure|problem)\W+)?(please\W+)?` +
		`(try|retry|come back)( again)?( later| in \S+ (seconds|minutes))?)\W*$`)
)

// ReplyCodes returns the code and the enhanced code at the start of a reply, or "".
func ReplyCodes(reply string) string { return replyCodes.FindString(reply) }

// IsRoutineFailure reports whether a reply is one that working servers give all the time: it is about an unknown user, a
// full mailbox or greylisting, or only splits a transaction.
func IsRoutineFailure(r mail.Reply, c providers.Class) bool {
	switch c.Meaning {
	case "greylisted", providers.TooManyRecipients, providers.TooManyMessages:
		return true
	case providers.MailboxFull, providers.MailboxBusy, providers.NoSuchAddress:
		return c.Scope == providers.ScopeRecipient || c.Scope == providers.ScopeMessage
	}
	// RFC 3463: a bad mailbox, bad syntax, a mailbox that has moved, and one that is disabled.
	return c.Scope == providers.ScopeRecipient && hasDetail(r, "1.1", "1.3", "1.6", "2.1")
}

// MayBeGreylisting reports whether a reply asks us to try again later without giving a reason.
func MayBeGreylisting(r mail.Reply, c providers.Class) bool {
	line := providers.Normalize(r)
	if c.Meaning == providers.Later {
		return !objectionPattern.MatchString(line)
	}
	return !c.Custom && !c.Action.ReducesRate() && bareDeferral.MatchString(line)
}

// IsUnknownDomain reports whether a reply says that the recipient's domain has no mail service (RFC 3463, RFC 7505).
func IsUnknownDomain(r mail.Reply) bool { return hasDetail(r, "1.2", "1.10", "4.4") }

// hasDetail reports whether a reply's enhanced code ends in one of the given subjects and details.
func hasDetail(r mail.Reply, details ...string) bool {
	_, detail, _ := strings.Cut(r.Enhanced, ".")
	return slices.Contains(details, detail)
}

// WithoutSubject masks the words of a reply that may quote a subject, even in part, since a server may truncate or
// recode what it quotes. If the subject is not recorded, only the codes remain.
func WithoutSubject(r mail.Reply, subject string) mail.Reply {
	if subject == "" {
		r.Text = "(quorumta search shows the text)"
		return r
	}
	r.Text, _, _ = strings.Cut(r.Text, "=?") // an encoded word
	var forms []string
	for _, text := range []string{subject, header.DecodeWords(subject)} {
		for _, pattern := range []*regexp.Regexp{wordPattern, asciiWord} {
			forms = append(forms, " "+strings.Join(pattern.FindAllString(strings.ToLower(text), -1), " ")+" ")
		}
	}
	words := wordPattern.FindAllString(r.Text, -1)
	i := -1
	r.Text = wordPattern.ReplaceAllStringFunc(r.Text, func(w string) string {
		i++
		if slices.ContainsFunc(forms, func(form string) bool { return isQuoted(words, i, form) }) {
			return "*"
		}
		return w
	})
	return r
}

// isQuoted reports whether words[i] may come from a subject, given as lowercase words between spaces. A word that is
// usual in replies does so only together with a neighbor, or if it is the whole subject.
func isQuoted(words []string, i int, subject string) bool {
	hasPair := func(first int) bool {
		return first >= 0 && first+1 < len(words) && strings.Contains(subject, strings.ToLower(words[first]+" "+words[first+1]))
	}
	switch w := strings.ToLower(words[i]); {
	case hasPair(i-1) || hasPair(i):
		return true
	case transcript.MaskUnknownWords(w) == w:
		return subject == " "+w+" "
	case shortWord.MatchString(w):
		return strings.Contains(subject, " "+w)
	default:
		return strings.Contains(subject, w)
	}
}
