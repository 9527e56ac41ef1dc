package rewrite

import (
	netmail "net/mail"
	"slices"
	"strings"

	"quorumta/mail"
	"quorumta/mail/header"
	"quorumta/policy"
)

// placeOf returns the Place of a header field, or 0 if it has none. Resent- fields (RFC 5322, section 3.6.6)
// count as their plain equivalents.
func placeOf(f header.Field) Place {
	name := strings.ToLower(f.Name())
	switch strings.TrimPrefix(name, "resent-") {
	case "from":
		return From
	case "sender":
		return Sender
	case "reply-to":
		return ReplyTo
	case "to":
		return To
	case "cc":
		return Cc
	case "bcc":
		return Bcc
	}
	return rarePlaces[name]
}

// rarePlaces maps the names of the RareHeaders, which have no Resent- forms, to their places.
var rarePlaces = map[string]Place{
	"errors-to": ErrorsTo, "disposition-notification-to": DispositionNotificationTo, "return-receipt-to": ReturnReceiptTo,
	"mail-followup-to": MailFollowupTo, "return-path": ReturnPath, "apparently-to": ApparentlyTo,
}

// RewriteHeader rewrites the addresses in h, and returns the result and the names of the rules that changed it. If
// none did, it returns h itself. Groups, comments, display names and all other bytes that are not rewritten
// are preserved. The error is an *Error.
func (rules Rules) RewriteHeader(f *policy.Input, h header.Header, utf8 bool) (header.Header, []string, error) {
	var names []string
	out := h
	for i, field := range h {
		in := placeOf(field)
		if in == 0 || !rules.AppliesTo(in) {
			continue
		}
		e := editor{rules: rules, input: f, place: in, utf8: utf8}
		changed, err := e.rewriteField(field)
		if err != nil {
			return h, nil, err
		}
		if len(e.appliedRules) == 0 {
			continue
		}
		if len(names) == 0 {
			out = slices.Clone(h)
		}
		out[i] = changed
		for _, name := range e.appliedRules {
			if !slices.Contains(names, name) {
				names = append(names, name)
			}
		}
	}
	return out, names, nil
}

// editor rewrites one field.
type editor struct {
	rules Rules
	input *policy.Input
	place Place
	utf8  bool
	// appliedRules lists the rules that changed something.
	appliedRules []string
	// out is the new field so far, and copied is the number of bytes consumed from the old one.
	out           strings.Builder
	consumedBytes int
}

// rewriteField returns f with its addresses rewritten.
func (e *editor) rewriteField(f header.Field) (header.Field, error) {
	value := f.Value()
	before := strings.IndexByte(string(f), ':') + 1
	found := false
	for _, m := range header.Mailboxes(value) {
		a, err := mail.ParseAddress(m.Address(value))
		if err != nil || a.Domain == "" {
			continue
		}
		found = true
		steps, err := e.rules.Rewrite(e.input, a, e.place, e.utf8)
		if err != nil {
			return f, err
		}
		changed := false
		phrase := (*string)(nil)
		for now := a; len(steps) > 0; steps = steps[1:] {
			s := steps[0]
			if s.Phrase != nil {
				phrase = s.Phrase
			}
			if s.Phrase != nil || s.Address != now {
				e.appliedRules = append(e.appliedRules, s.Rule)
				changed = true
			}
			now = s.Address
			a = s.Address
		}
		if changed {
			e.replace(string(f), before, m, a, phrase)
		}
	}
	if !found && e.place == From {
		return e.supplyAuthor(f)
	}
	e.out.WriteString(string(f)[e.consumedBytes:])
	return header.Field(e.out.String()), nil
}

// supplyAuthor returns the From field f, which has no valid address, with the one that a rule supplies. Its text
// becomes the display name.
func (e *editor) supplyAuthor(f header.Field) (header.Field, error) {
	steps, err := e.rules.Supply(e.input, From, e.utf8)
	if err != nil {
		return f, err
	}
	text := f.Text()
	name := header.DisplayName(text[:min(len(text), maxMailboxLength)])
	author := mail.Address{}
	for _, s := range steps {
		if s.Phrase != nil {
			name = *s.Phrase
		}
		if s.Phrase != nil || s.Address != author {
			e.appliedRules = append(e.appliedRules, s.Rule)
		}
		author = s.Address
	}
	if author.IsNull() {
		return f, nil
	}
	return header.NewField(f.Name(), header.FormatMailbox(name, author)).Folded(), nil
}

// maxLineBytes is the line length limit without CRLF (RFC 5322, section 2.1.1).
const maxLineBytes = 998

// replace replaces the address of mailbox m with a, or the whole mailbox if phrase is not nil. If the line
// would become too long, it is folded before the mailbox.
func (e *editor) replace(f string, before int, m header.Mailbox, a mail.Address, phrase *string) {
	start := before + m.AddrStart
	end := before + m.AddrEnd
	text := a.String()
	if phrase != nil {
		start = before + m.Start
		end = before + m.End
		if *phrase != "" {
			named := (&netmail.Address{Name: *phrase, Address: "x@x"}).String() // RFC 2047 encoding if it is not ASCII
			text = strings.TrimSuffix(named, "<x@x>") + "<" + text + ">"
		}
	}
	e.out.WriteString(f[e.consumedBytes : before+m.Start])
	line := e.out.String() // the output so far
	line = line[strings.LastIndexByte(line, '\n')+1:]
	rest, _, _ := strings.Cut(f[end:before+m.End], "\r\n")
	if len(text) > end-start && len(line)+start-(before+m.Start)+len(text)+len(rest) > maxLineBytes-1 && strings.Trim(line, " \t") != "" {
		e.out.WriteString("\r\n\t")
	}
	e.out.WriteString(f[before+m.Start : start])
	e.out.WriteString(text)
	e.consumedBytes = end
}
