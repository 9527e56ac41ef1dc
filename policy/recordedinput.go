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

// RecordedInput records the values, other than the client and the envelope, that rules saw for a message, so that
// other rules can be replayed against it later. The format is stored on disk: "name=text&name=text", with %XX
// escapes.
type RecordedInput string

// MaxRecordedInputBytes limits the recorded inputs of a message, in octets. Inputs from the envelope do not count.
const MaxRecordedInputBytes = 4 << 10

// InputAuthors is the pseudo header name under which the addresses in From are recorded.
const InputAuthors = ":authors"

// The names of the inputs that identify a client's traffic. They are stored and must not change.
const (
	// InputGivenSender is the sender as the client gave it. It is recorded if the stored sender differs.
	InputGivenSender = "from"
	// InputCheckedSender is the sender that the recipient rules saw. It is recorded if the given sender differs.
	InputCheckedSender = "checked"
	// InputCertificate is client.certificate.
	InputCertificate = "certificate"
)

// FieldsInput is the name under which the variable "fields", the whole header, is recorded.
const FieldsInput = "?" + queryFields

// AttachedFieldsInput is the name under which message.attached_fields is recorded.
const AttachedFieldsInput = "?" + queryAttachedFields

// SubjectInput is the name under which message.subject is recorded.
const SubjectInput = "?" + querySubject

// PartsInput is the name under which the variable "parts", with the names of attachments, is recorded.
const PartsInput = "?" + queryParts

// NotRecordedError reports that a replayed rule needs a value that was not recorded.
type NotRecordedError struct {
	// Name is the value's name in expressions.
	Name string
}

// Error implements error.
func (e *NotRecordedError) Error() string { return e.Name + " was not recorded" }

// IsNotRecorded reports whether err is or wraps a NotRecordedError.
func IsNotRecorded(err error) bool {
	_, is := errors.AsType[*NotRecordedError](err)
	return is
}

// With returns in with one more input, or unchanged if the result would exceed MaxRecordedInputBytes.
func (in RecordedInput) With(name, text string) RecordedInput {
	if len(in)+len(name)+len(text) > MaxRecordedInputBytes {
		return in
	}
	if more := in.WithUnlimited(name, text); len(more) <= MaxRecordedInputBytes {
		return more
	}
	return in
}

// WithUnlimited returns in with one more input, ignoring the size limit.
func (in RecordedInput) WithUnlimited(name, text string) RecordedInput {
	one := RecordedInput(escapeInput(name) + "=" + escapeInput(text))
	if in == "" {
		return one
	}
	return in + "&" + one
}

// Concat returns the concatenation of in and more.
func (in RecordedInput) Concat(more RecordedInput) RecordedInput {
	if in == "" || more == "" {
		return in + more
	}
	return in + "&" + more
}

// Without returns in without the inputs that have one of the names.
func (in RecordedInput) Without(names ...string) (rest RecordedInput) {
	for one := range strings.SplitSeq(string(in), "&") {
		name, _, _ := strings.Cut(one, "=")
		if !slices.ContainsFunc(names, func(n string) bool { return escapeInput(n) == name }) {
			rest = rest.Concat(RecordedInput(one))
		}
	}
	return rest
}

// Get returns the first input with the given name.
func (in RecordedInput) Get(name string) (text string, recorded bool) {
	name = escapeInput(name)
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

// escapeInput percent-encodes control characters and separators, and all non-ASCII bytes if text is not valid
// UTF-8.
func escapeInput(text string) string {
	valid := utf8.ValidString(text)
	special := func(c byte) bool {
		return c < ' ' || c == '%' || c == '&' || c == '=' || (c >= utf8.RuneSelf && !valid)
	}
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

// inputName returns the name under which the result of q is recorded in Recorded.
func (q query) inputName() string { return strings.TrimRight("?"+q.kind+" "+q.source+" "+q.key, " ") }

// isExternal reports whether the DNS, another server or the message content answers q. Tables, routers and
// rate limits belong to the configuration, so replay queries them again.
func (q query) isExternal() bool {
	switch q.kind {
	case queryAcceptsMail, queryDNSBL, querySPF, queryDKIM, queryDMARC, queryDMARCPolicy, queryRcptVerified, querySenderVerified, queryPolicyService:
		return true
	}
	return q.readsContent()
}

// readsContent reports whether q is answered by parsing the message content.
func (q query) readsContent() bool {
	switch q.kind {
	case queryFields, queryAttachedFields, queryParts, querySubject, queryLongestLine, queryValidAddresses:
		return true
	}
	return false
}

// AddResults returns in plus the results of the transaction's external queries. Router results are included,
// because they may depend on the DNS. Only the first and the last limit queries are considered: the first
// concern the client, and the last the newest recipient.
func (qc *QueryCache) AddResults(in RecordedInput, limit int) RecordedInput {
	if qc == nil {
		return in
	}
	all := qc.completed
	if len(all) > 2*limit {
		all = slices.Concat(all[:limit], all[len(all)-limit:])
	}
	for _, completed := range all {
		q := completed.key
		result := qc.results[q]
		if result.err != nil || (!q.isExternal() && q.kind != queryRcptRejection) {
			continue
		}
		text := result.text
		switch value := result.value.(type) {
		case nil:
			if q.kind == queryAcceptsMail {
				text = strconv.FormatBool(result.matched)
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
		in = in.With(q.inputName(), text)
	}
	return in
}

// RecordedRejection returns the recorded reply of the routers for the recipient in f.
func (in RecordedInput) RecordedRejection(f *Input) (reply string, recorded bool) {
	return in.Get((&resolver{input: f}).recipientQuery().inputName())
}

// recordedResult answers q from the recorded inputs. It reports false if the message content must be read
// instead.
func (r *resolver) recordedResult(q query) (x queryResult, found bool) {
	replay := r.queries.sources.Replay
	text, recorded := replay.Recorded.Get(q.inputName())
	if !recorded {
		if q.readsContent() {
			return x, false
		}
		name := q.kind
		if q.kind == queryDNSBL || q.kind == queryPolicyService {
			name += "(" + strconv.Quote(q.source) + ")"
		}
		return queryResult{err: replay.RecordMissing(name)}, true
	}
	switch q.kind {
	case queryDNSBL:
		x.text = text
	case queryAcceptsMail:
		x.matched = text == "true"
	case queryRcptVerified, querySenderVerified, queryValidAddresses:
		x.value = types.Bool(text == "true")
	case queryLongestLine:
		n, err := strconv.Atoi(text)
		x.value = types.Int(n)
		x.err = err
	case queryFields, queryAttachedFields, queryDKIM:
		var list []string
		err := json.Unmarshal([]byte(text), &list)
		x.value, x.err = listValueOf(list, err)
	case queryParts:
		var list []parts.Part
		x.err = json.Unmarshal([]byte(text), &list)
		x.value = types.NewDynamicList(r.env.conditions.env.CELTypeAdapter(), list)
	default:
		x.value = types.String(text)
	}
	return x, true
}

// Replay holds the recorded inputs of an earlier message, for replaying rules.
type Replay struct {
	Recorded RecordedInput
	// LastMissing is the last value that a rule needed but that was not recorded, or "".
	LastMissing string
}

// RecordMissing sets LastMissing and returns the corresponding NotRecordedError.
func (p *Replay) RecordMissing(name string) error {
	p.LastMissing = name
	return &NotRecordedError{name}
}
