// Package rejectlog keeps what a node has refused at its door, so that it can be searched. Each node
// has its own, in files of bounded size: strangers decide how much there is, so none of it is
// replicated. A search asks all nodes.
package rejectlog

import (
	"bytes"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"

	"quorumta/mail"
	"quorumta/queue/search/words"
)

// Refusal is a reply of 4yz or 5yz to a client, or many that are alike.
type Refusal struct {
	// At is when it was written down; no two of a node have the same.
	At   time.Time `json:"at"`
	Node string    `json:"node"`
	// Count is how many it stands for. Where these are more than one, they came between Since and At,
	// and To is that of the last.
	Count int       `json:"count"`
	Since time.Time `json:"since,omitzero"`
	// Stage is what was refused: connect, ehlo, auth, mail, rcpt or data.
	Stage string `json:"stage"`
	Caller
	// From is "<>" for the null sender, and "" before MAIL.
	From  string   `json:"from,omitempty"`
	To    []string `json:"to,omitempty"`
	Rule  string   `json:"rule,omitempty"`
	Reply string   `json:"reply"`
	// Inputs are what rules were shown, in the form of policy.Inputs, which has no control characters.
	Inputs string `json:"inputs,omitempty"`
}

// Caller is who was refused, as far as that was known.
type Caller struct {
	Client   string `json:"client,omitempty"`
	Name     string `json:"name,omitempty"`
	Helo     string `json:"helo,omitempty"`
	Login    string `json:"login,omitempty"`
	App      string `json:"app,omitempty"`
	Listener string `json:"listener,omitempty"`
}

// A refusal keeps so many recipients, and so many octets of each text.
const (
	mostRecipients = 20
	longestText    = 320
	// Inputs are kept whole, or not at all.
	longestInputs = 8 << 10
)

// texts are those of a refusal in the order in which they are stored. New ones go behind the inputs.
func (r *Refusal) texts() []*string {
	return []*string{&r.Stage, &r.Listener, &r.Rule, &r.Reply, &r.Login, &r.App, &r.Client, &r.Name, &r.Helo, &r.From}
}

// appendLine writes a refusal as a line of fields between tabs: time, count, first time, recipients,
// spellings, the texts, and inputs. Times are microseconds since 1970. The spellings are for searches alone,
// and only where the line is not ASCII: what is looked for stands in the line in lower case then, too.
func (r *Refusal) appendLine(b []byte) []byte {
	begin := len(b)
	b = append(strconv.AppendInt(b, r.At.UnixMicro(), 36), '\t')
	if r.Count > 1 {
		b = strconv.AppendInt(append(strconv.AppendInt(b, int64(r.Count), 36), '\t'), r.Since.UnixMicro(), 36)
	} else {
		b = append(b, '\t')
	}
	b = append(b, '\t')
	to := r.To[:min(len(r.To), mostRecipients)]
	for i, a := range to {
		if i > 0 {
			b = append(b, listSeparator)
		}
		b = appendText(b, a)
	}
	b = append(b, '\t')
	spellings := len(b)
	for _, text := range r.texts() {
		b = appendText(append(b, '\t'), *text)
	}
	if slices.ContainsFunc(b[begin:], func(c byte) bool { return c >= utf8.RuneSelf }) {
		others := appendText(nil, words.Plain(r.Rule+" "+r.Reply))
		for _, text := range slices.Concat(to, []string{r.From, r.Login, r.App, r.Name, r.Helo}) {
			others = appendText(append(others, ' '), mail.Fold(text))
		}
		b = slices.Insert(b, spellings, others...)
	}
	if r.Inputs != "" && len(r.Inputs) <= longestInputs {
		b = append(append(b, '\t'), r.Inputs...)
	}
	return append(b, '\n')
}

// listSeparator stands between recipients.
const listSeparator = 0x1f

// appendText appends a text without its control characters.
func appendText(b []byte, text string) []byte {
	begin := len(b)
	b = append(b, strings.ToValidUTF8(text[:min(len(text), longestText)], "\ufffd")...)
	for i := begin; i < len(b); i++ {
		if b[i] < ' ' {
			b[i] = ' '
		}
	}
	return b
}

// timeOf is the time of a line, in microseconds.
func timeOf(line []byte) int64 {
	field, _, _ := bytes.Cut(line, []byte{'\t'})
	at, _ := strconv.ParseInt(string(field), 36, 64) // a block has a checksum
	return at
}

// parseLine reads what appendLine has written, without the end of the line.
func parseLine(line []byte) (r Refusal) {
	rest := string(line)
	next := func() (field string) {
		field, rest, _ = strings.Cut(rest, "\t")
		return field
	}
	number := func() int64 {
		n, _ := strconv.ParseInt(next(), 36, 64) // 0 where it is left out
		return n
	}
	r.At, r.Count = time.UnixMicro(number()).UTC(), max(int(number()), 1)
	if since := number(); since > 0 {
		r.Since = time.UnixMicro(since).UTC()
	}
	if to := next(); to != "" {
		r.To = strings.Split(to, string(rune(listSeparator)))
	}
	next()
	for _, text := range r.texts() {
		*text = next()
	}
	r.Inputs = next()
	return r
}
