package policy

import (
	"encoding/json"
	"errors"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"

	"cel.dev/cel-go/common/types"

	"quorumta/mail/parts"
)

// Inputs are what rules were shown of some mail beside its client and its envelope, as it goes on
// record, so that other rules can be tried on that mail later. The form is stored: "name=text&name=text",
// in which %XX stands for an octet.
type Inputs string

// MostInputs bounds the inputs of a message, in octets. Those of its envelope come on top.
const MostInputs = 4 << 10

// Authors stands for the addresses in From among the names of the fields that are kept.
const Authors = ":authors"

// NotKeptError says that the record cannot tell something that a rule asks about past mail.
type NotKeptError struct {
	// What is named as expressions do.
	What string
}

// Error implements error.
func (e *NotKeptError) Error() string { return e.What + " was not recorded" }

// NotKept reports whether an error says that the record cannot tell.
func NotKept(err error) bool {
	_, is := errors.AsType[*NotKeptError](err)
	return is
}

// With has one more input. Where there is no room for it, it is left out.
func (in Inputs) With(name, text string) Inputs {
	if len(in)+len(name)+len(text) > MostInputs {
		return in
	}
	if more := in.WithAll(name, text); len(more) <= MostInputs {
		return more
	}
	return in
}

// WithAll has one more input, however long it is.
func (in Inputs) WithAll(name, text string) Inputs {
	one := Inputs(escaped(name) + "=" + escaped(text))
	if in == "" {
		return one
	}
	return in + "&" + one
}

// And has those of another too.
func (in Inputs) And(more Inputs) Inputs {
	if in == "" || more == "" {
		return in + more
	}
	return in + "&" + more
}

// Get is the first input of a name.
func (in Inputs) Get(name string) (text string, kept bool) {
	name = escaped(name)
	for rest := string(in); rest != ""; {
		if len(rest) > len(name) && rest[len(name)] == '=' && rest[:len(name)] == name {
			text, _, _ = strings.Cut(rest[len(name)+1:], "&")
			text, err := url.PathUnescape(text)
			return text, err == nil
		}
		next := strings.IndexByte(rest, '&')
		if next < 0 {
			break
		}
		rest = rest[next+1:]
	}
	return "", false
}

// escaped is a text without control characters, and in valid UTF-8.
func escaped(text string) string {
	valid := utf8.ValidString(text)
	special := func(c byte) bool { return c < ' ' || c == '%' || c == '&' || c == '=' || c >= utf8.RuneSelf && !valid }
	var b []byte
	for i := range len(text) {
		switch c := text[i]; {
		case special(c):
			if b == nil {
				b = append(b, text[:i]...)
			}
			b = append(b, '%', "0123456789ABCDEF"[c>>4], "0123456789ABCDEF"[c&15])
		case b != nil:
			b = append(b, c)
		}
	}
	if b == nil {
		return text
	}
	return string(b)
}

// input is the name under which the answer to a question is kept.
func (q question) input() string { return strings.TrimRight("?"+q.what+" "+q.of+" "+q.key, " ") }

// outside reports whether the DNS, another server or the content answers a question. Tables, routers
// and counts are part of a configuration, and are asked anew.
func (q question) outside() bool {
	switch q.what {
	case askMail, askListed, askSPF, askDKIM, askDMARC, askWanted, askVerified, askSender, askService:
		return true
	}
	return q.ofContent()
}

func (q question) ofContent() bool {
	return q.what == askFields || q.what == askParts || q.what == askLongest
}

// AddAnswers adds to inputs what was answered from outside in the transaction. That of the routers
// is among them, for these may have asked the DNS. Of many questions so many count from either end: the
// first are about the client, and the last about the newest recipient.
func (i *Inquiry) AddAnswers(in Inputs, most int) Inputs {
	if i == nil {
		return in
	}
	all := i.asked
	if len(all) > 2*most {
		all = slices.Concat(all[:most], all[len(all)-most:])
	}
	for _, asked := range all {
		q := asked.question
		x := i.answers[q]
		if x.err != nil || !q.outside() && q.what != askRefusal {
			continue
		}
		text := x.text
		switch value := x.value.(type) {
		case nil:
			if q.what == askMail {
				text = strconv.FormatBool(x.yes)
			}
		case types.String:
			text = string(value)
		default:
			encoded, err := json.Marshal(value.Value())
			if err != nil {
				continue
			}
			text = string(encoded)
		}
		in = in.With(q.input(), text)
	}
	return in
}

// KeptRefusal is what the routers have said of the recipient of the facts, by the record.
func (in Inputs) KeptRefusal(f *Facts) (reply string, kept bool) {
	return in.Get((&asking{facts: f}).aboutRecipient().input())
}

// recall answers a question from the record. It reports false where the content has to be read for that.
func (a *asking) recall(q question) (x answer, answered bool) {
	past := a.inquiry.sources.Past
	text, kept := past.Inputs.Get(q.input())
	if !kept {
		if q.ofContent() {
			return x, false
		}
		what := q.what
		if q.what == askListed || q.what == askService {
			what += "(" + strconv.Quote(q.of) + ")"
		}
		return answer{err: past.Miss(what)}, true
	}
	switch q.what {
	case askListed:
		x.text = text
	case askMail:
		x.yes = text == "true"
	case askVerified, askSender:
		x.value = types.Bool(text == "true")
	case askLongest:
		n, err := strconv.Atoi(text)
		x.value, x.err = types.Int(n), err
	case askFields, askDKIM:
		var list []string
		err := json.Unmarshal([]byte(text), &list)
		x.value, x.err = listOf(list, err)
	case askParts:
		var list []parts.Part
		x.err = json.Unmarshal([]byte(text), &list)
		x.value = types.NewDynamicList(a.env.conditions.env.CELTypeAdapter(), list)
	default:
		x.value = types.String(text)
	}
	return x, true
}

// Past is mail that came before, for rules that are tried on it.
type Past struct {
	Inputs Inputs
	// Missed is the last thing that a rule has asked for in vain; "" where there is none.
	Missed string
}

// Miss notes that the record cannot tell something, and returns the error for that.
func (p *Past) Miss(what string) error {
	p.Missed = what
	return &NotKeptError{what}
}
