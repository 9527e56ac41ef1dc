package smtp

import (
	"slices"
	"strconv"
	"strings"

	"quorumta/internal/policy"
	"quorumta/internal/policy/filter"
	"quorumta/mail"
	fields "quorumta/mail/header"
	"quorumta/smtp/wire"
)

// What rules are shown of mail goes on record with it, or with its refusal. A Replayer reads that.

// The names of inputs. They are stored.
const (
	inSize      = "size"      // of the content, where all of it came
	inOver      = "over"      // the content was longer than this, and its end was not counted
	inAnnounced = "announced" // SIZE
	inFrom      = "from"      // the sender as the client has named it, where the record has another
	inTo        = "to"        // the same of the recipients that were taken, a line each
	inTaken     = "taken"     // how many recipients were taken before one that is refused
	inNumber    = "tx"        // of a transaction that has more than one record
	inName      = "name"      // the client's name was asked for; "" where the record has it
	inTLS       = "tls"       // of a refusal, which has no field for it
	inUTF8      = "utf8"      // SMTPUTF8
	inCert      = "certificate"
	inAuthors   = "authors" // the From fields
	inVerdict   = "verdict" // of a filter: its name, what it does and the reply, a line each
	inField     = "h:"      // and a name: "" where the header lacks it, else ":" and its text
	inFilter    = "f:"      // and a name: the score, a space, and what it has found
)

// How many of the first and of the last answers in a transaction are kept: with each of its refused
// recipients, and else.
const (
	fewAnswers  = 6
	manyAnswers = 50
)

// recording is what a transaction notes for its inputs while it goes on.
type recording struct {
	// named are the recipients that were taken, as the client has named them.
	named []mail.Address
	// noted are the inputs of the header and of filters.
	noted policy.Inputs
	// whole: all of the content has come, and had this size.
	whole bool
	size  int64
	// number is drawn with the first refusal of a recipient.
	number uint64
	// The rest is for a replay. before are the recipients that were taken and are not played. rule has
	// taken the last one, or discarded it, and gone is the last rule for content that has left somebody out.
	before     int
	rule, gone string
	discarded  bool
}

// inputs are those of the transaction so far; of the connection, where there is none.
func (s *session) inputs(answers int) policy.Inputs {
	in, t := s.visit.inputs, s.tx
	if s.certificate != "" {
		in = in.With(inCert, s.certificate)
	}
	if s.reversed {
		in = in.With(inName, "")
	}
	if t == nil {
		return in
	}
	in = t.inquiry.AddAnswers(in.And(t.recorded.noted), answers)
	if t.recorded.whole {
		in = in.WithAll(inSize, strconv.FormatInt(t.recorded.size, 10))
	}
	if t.announced > 0 {
		in = in.WithAll(inAnnounced, strconv.FormatInt(t.announced, 10))
	}
	if t.recorded.number > 0 {
		in = in.WithAll(inNumber, strconv.FormatUint(t.recorded.number, 36))
	}
	if t.envelope.UTF8 {
		in = in.WithAll(inUTF8, "")
	}
	return in
}

// acceptedInputs are those of a message that is taken.
func (s *session) acceptedInputs(t *transaction) policy.Inputs {
	in := s.inputs(manyAnswers)
	if t.given != t.envelope.From {
		in = in.WithAll(inFrom, t.given.String())
	}
	return t.withNamed(in, len(t.envelope.Recipients))
}

// withNamed adds the recipients as the client has named them, unless these are the first so many of the
// envelope.
func (t *transaction) withNamed(in policy.Inputs, recorded int) policy.Inputs {
	same := func(a mail.Address, r mail.Recipient) bool { return a == r.Address }
	if slices.EqualFunc(t.recorded.named, t.envelope.Recipients[:min(recorded, len(t.envelope.Recipients))], same) {
		return in
	}
	lines := make([]string, len(t.recorded.named))
	for i, a := range t.recorded.named {
		lines[i] = a.String()
	}
	return in.WithAll(inTo, strings.Join(lines, "\n"))
}

// refusedInputs are those of a refusal. There are none where no other configuration would change it.
func (s *session) refusedInputs(told *wire.Refusal, rule string) policy.Inputs {
	code, _, _ := strings.Cut(told.Reply, " ")
	switch {
	case told.Stage == "ehlo", told.Stage == "auth":
		return ""
	case rule == "" && slices.Contains([]string{"421", "500", "501", "530", "555"}, code): // the session, or its syntax
		return ""
	case strings.HasSuffix(told.Reply, unavailable.reply().Message), strings.HasSuffix(told.Reply, diskFull.reply().Message):
		return ""
	}
	t := s.tx
	if t != nil && told.Stage == "rcpt" && t.recorded.number == 0 {
		t.recorded.number = s.port.transactions.Add(1)
	}
	answers := manyAnswers
	if told.Stage == "rcpt" {
		answers = fewAnswers
	}
	in := s.inputs(answers).WithAll(inTLS, strconv.FormatBool(s.client.TLS != ""))
	switch {
	case t == nil && told.Size > 0:
		in = in.WithAll(inAnnounced, strconv.FormatInt(told.Size, 10))
	case t == nil:
	case told.Stage == "rcpt" && len(t.recorded.named) > 0:
		in = in.WithAll(inTaken, strconv.Itoa(len(t.recorded.named)))
	case told.Stage == "data":
		if told.Size > 0 {
			in = in.WithAll(inOver, strconv.FormatInt(told.Size, 10))
		}
		in = t.withNamed(in, loggedRecipients)
	}
	return in
}

// keepHeader notes those fields of the header that the configuration reads.
func (s *session) keepHeader(t *transaction, m *Mail) {
	kept := t.policy.Looks.Kept
	if s.client.Login != "" && len(s.port.Logins) > 0 && !slices.Contains(kept, policy.Authors) {
		kept = append(slices.Clip(kept), policy.Authors)
	}
	if len(kept) == 0 {
		return
	}
	h, err := m.Header()
	if err != nil {
		return // then the record cannot tell
	}
	for _, name := range kept {
		if name == policy.Authors {
			t.recorded.noted = t.recorded.noted.With(inAuthors, string(fields.Header(h.All("From")).Bytes()))
			continue
		}
		text, there := fields.Texts(fields.Header(h.All(name)).Bytes())[name]
		if there {
			text = ":" + text
		}
		t.recorded.noted = t.recorded.noted.With(inField+name, text)
	}
}

// keepFindings notes what filters have found. Of those that change the envelope or the body nothing is
// noted: a replay could not do that.
func (t *transaction) keepFindings(found *filter.Findings) {
	if f := &found.All; f.Sender != nil || len(f.AddRcpt)+len(f.RemoveRcpt) > 0 || f.Body != nil {
		return
	}
	for _, shown := range t.filters {
		if f, answered := found.By[shown.Name]; answered {
			t.recorded.noted = t.recorded.noted.With(inFilter+shown.Name, strconv.FormatFloat(f.Score, 'g', -1, 64)+" "+f.Found)
		}
	}
	if d := &found.All.Decision; d.Do != "" {
		t.recorded.noted = t.recorded.noted.WithAll(inVerdict, d.Rule+"\n"+string(d.Do)+"\n"+d.Reply.String())
	}
}
