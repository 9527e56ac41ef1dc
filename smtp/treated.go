package smtp

import (
	"bytes"
	"errors"
	"io"
	"slices"
	"strings"
	"time"

	gosmtp "github.com/emersion/go-smtp"

	"quorumta/internal/policy"
	"quorumta/internal/policy/filter"
	"quorumta/mail"
	"quorumta/mail/feedback"
	"quorumta/queue/event"
	"quorumta/smtp/rates"
	"quorumta/smtp/rules"
	"quorumta/smtp/watch"
)

// ruled is what rules have asked and said in a transaction.
type ruled struct {
	// inquiry remembers what conditions have asked for.
	inquiry *policy.Inquiry
	// delayed is how long the client has waited for its replies.
	delayed time.Duration
	treated rules.Treated
	// said is what rules have said of each recipient that was taken, where one is led elsewhere.
	said [][]rules.Said
	led  bool
	// counted is its announced size, by limits; above is what becomes of it beyond them.
	counted rates.Receipt
	above   policy.Decision
	// vouched knows who vouches for the message; nil where nobody is asked.
	vouched *vouchedMessage
	// filters are those that see the message, and mail is what they are told of it: nil until
	// somebody wants to know. found is what they have found, for the log.
	filters filter.Chain
	mail    *filter.Mail
	found   []string
	// archives are those that rules have named for a journal report, some of them several times.
	archives []mail.Address
	// returned is the message that a recipient names which is a signed return path of ours.
	returned mail.MessageID
	recorded recording
}

// treatments are what rules have said of all mail of a connection.
func (v *visit) treatments() []event.Treatment {
	var list []event.Treatment
	for _, said := range v.said {
		list = append(list, event.Treatment{Rule: said.Rule, Handling: said.Handling})
	}
	if v.met.Do == policy.Hold {
		list = append(list, event.Treatment{Rule: v.met.Rule, Hold: true})
	}
	return list
}

// add notes what was said of the recipient that the envelope gets next.
func (t *transaction) add(to mail.Recipient, v *visit, d *Decision) {
	t.treated.Add(uint32(len(t.envelope.Recipients)), &rules.Outcome{Decision: d.Decision, Said: d.Said})
	t.envelope.Recipients = append(t.envelope.Recipients, to)
	said := slices.Concat(v.said, d.Said)
	t.said = append(t.said, said)
	for i := range said {
		t.archives = append(t.archives, said[i].Archives...)
	}
	t.led = t.led || slices.ContainsFunc(said, func(x rules.Said) bool { return len(x.To)+len(x.Copies) > 0 })
}

// lead has the message go to those whom rules have named, in the place of its recipients or
// beside them.
func (t *transaction) lead() {
	if t.led {
		l := rules.Letter{Recipients: t.envelope.Recipients, Treatments: t.treated.List}.Led(t.said)
		t.envelope.Recipients, t.treated.List, t.led = l.Recipients, l.Treatments, false
	}
}

// discarded notes that a recipient gets nothing, which the client is not told.
func (s *session) discarded(to mail.Address, rule string) {
	s.server.o.Log.InfoContext(s.conn.Context(), "discarded", "client", s.client.IP, "helo", s.client.Helo,
		"from", s.tx.envelope.From.String(), "to", to.String(), "rule", rule)
}

// errDiscarded: rules have the client believe that its message was taken.
var errDiscarded = errors.New("discarded by a rule")

// nothing reads a message that nobody gets, and keeps nothing of it.
func (s *session) nothing(t *transaction, r io.Reader, head, buf []byte, h *watch.Header) error {
	var first bytes.Buffer // of a bounce, which counts though nobody reads it
	if mayBeFeedback(t, h) {
		if _, err := first.ReadFrom(io.MultiReader(bytes.NewReader(head), io.LimitReader(r, feedback.MaxRead))); err != nil {
			return s.refused(t, reading(err))
		}
	}
	n, err := io.CopyBuffer(io.Discard, struct{ io.Reader }{r}, buf)
	if err != nil {
		return s.refused(t, reading(err))
	}
	t.size = int64(max(len(head), first.Len())) + n
	if err := s.recordFeedback(t, h, func() (io.Reader, error) { return &first, nil }); err != nil {
		return s.refused(t, err)
	}
	return s.forgotten(t)
}

// forgotten ends a transaction of which nothing stays. The client hears what others hear, but
// no id: there is none.
func (s *session) forgotten(t *transaction) error {
	t.accepted = true
	s.server.o.Log.InfoContext(t.trace.ctx, "discarded", "client", s.client.IP, "helo", s.client.Helo,
		"from", t.envelope.From.String(), "to", listed(t.envelope.Recipients), "size", t.size, "rule", strings.Join(t.rules, ","))
	return &gosmtp.SMTPError{Code: 250, EnhancedCode: gosmtp.EnhancedCode{2, 0, 0}, Message: "Ok"}
}
