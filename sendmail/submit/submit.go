package submit

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"slices"
	"time"

	"quorumta/mail"
	"quorumta/mail/header"
)

// Node describes a node that accepts submissions.
type Node struct {
	// Name identifies the node in error messages.
	Name string
	// Dial connects to the node. It must have a short timeout.
	Dial func(context.Context) (net.Conn, error)
	// Domain qualifies bare addresses. If it is "", the node does so.
	Domain string
	// TLS, if not nil, is used when the node offers STARTTLS. RequireTLS makes STARTTLS mandatory.
	TLS        *tls.Config
	RequireTLS bool
}

// Sender submits messages to a list of nodes.
type Sender struct {
	// Host is the name of this host.
	Host string
	// Nodes are tried in order, except that a node whose greeting is late loses its turn to the next.
	Nodes []Node
	// GreetingTimeout, unless it is 0, is how long to wait for greetings in all.
	GreetingTimeout time.Duration
}

// Result is the outcome of submitting a message.
type Result struct {
	// Accepted lists the accepted recipients, and Rejected the permanently rejected ones.
	Accepted []string
	Rejected []RejectedRecipient
	// Removed lists the recipients that were left out because they are arguments of "sendmail -t".
	Removed []string
	// Remaining lists the recipients that no node has accepted yet, and Err is the last error.
	Remaining []string
	Err       error
	// Unconfirmed replaces Message.Unconfirmed in the next attempt.
	Unconfirmed [][]string
	// Unreachable is true if no session could be opened, so that it is pointless to try other messages now.
	Unreachable bool
	// GreetingTimedOut is true if Sender.GreetingTimeout has ended the wait for a node.
	GreetingTimedOut bool
}

// RejectedRecipient is a permanently rejected recipient.
type RejectedRecipient struct {
	To    string
	Reply mail.Reply
}

// IsInvalidMessage reports whether an error from Send is caused by the message itself, so that no node will
// ever accept it.
func IsInvalidMessage(err error) bool {
	return errors.Is(err, mail.ErrBadAddress) || errors.Is(err, header.ErrTooLong)
}

// Send submits a message to the nodes in turn until every recipient is accepted or rejected. It returns an
// error only if the message cannot be prepared; see IsInvalidMessage.
func (s *Sender) Send(ctx context.Context, m *Message) (Result, error) {
	from, err := parseAddress(m.From)
	if err != nil {
		return Result{}, fmt.Errorf("invalid sender %s: %w", mail.Printable(m.From), err)
	}
	total := Result{Err: errNoNodesLeft, Unreachable: true, Unconfirmed: slices.Clip(m.Unconfirmed)}
	t := transfer{m: m, from: from}
	for _, to := range m.To {
		a, err := parseAddress(to)
		if err != nil || a.IsNull() {
			total.Rejected = append(total.Rejected, RejectedRecipient{to, invalidAddressReply()})
			continue
		}
		t.remaining = append(t.remaining, recipient{to, a})
	}
	if err := s.submitToNodes(ctx, &t, &total); err != nil {
		return total, err
	}
	for _, r := range t.remaining {
		total.Remaining = append(total.Remaining, r.original)
	}
	if len(t.remaining) == 0 {
		total.Err = nil
	}
	return total, nil
}

// submitToNodes submits the message to one node after the other until no recipient remains. It returns an error only if
// the message cannot be prepared.
func (s *Sender) submitToNodes(ctx context.Context, t *transfer, total *Result) error {
	nodes := s.newGreetingRace(ctx)
	defer nodes.close()
	for len(t.remaining) > 0 {
		g, err := nodes.next()
		if errors.Is(err, errNoNodesLeft) {
			return nil
		}
		if err != nil {
			total.GreetingTimedOut = true
			total.Err = err
			_, err = t.m.prepareContent(s.Nodes[0].Domain, s.Host) // an invalid message must not be spooled
			return err
		}
		t.content, err = t.m.prepareContent(g.node.Domain, s.Host)
		if err != nil {
			g.close()
			return err
		}
		refused := len(total.Rejected)
		broken, err := t.submitTo(ctx, g, s.Host, total)
		if err != nil {
			total.Err = fmt.Errorf("%s: %w", g.node.Name, err)
		}
		// A node ends a session that has had too many rejections. Each further one has fewer recipients.
		if broken && len(total.Rejected) > refused {
			nodes.reconnect(g.node)
		}
	}
	return nil
}

// invalidAddressReply returns the reply for a malformed recipient, which is rejected without contacting a
// node.
func invalidAddressReply() mail.Reply {
	return mail.Reply{Code: 501, Enhanced: "5.1.3", Text: "Invalid mail address"}
}

// recipient is an address in its original and parsed forms.
type recipient struct {
	original string
	address  mail.Address
}

// transfer is the state of one message's submission.
type transfer struct {
	m         *Message
	from      mail.Address
	content   *content
	remaining []recipient
	// finished holds the recipients that have a final reply, in their original form.
	finished map[string]bool
}

// submitTo submits the message to one node, and reports whether the session ended early. The error explains why
// some recipients remain.
func (t *transfer) submitTo(ctx context.Context, g greetingResult, host string, total *Result) (broken bool, cause error) {
	s, err := g.openSession(host)
	if err != nil {
		return false, err
	}
	defer s.close()
	defer context.AfterFunc(ctx, func() { _ = s.conn.Close() })()
	total.Unreachable = false
	if err := t.applyListenerSettings(s, host, total); err != nil {
		return false, err
	}
	// Recipients beyond the node's limit are sent in further transactions.
	for _, pending := range groupRecipients(t.remaining, total.Unconfirmed) {
		for len(pending) > 0 && !s.broken {
			pending, err = t.runTransaction(s, pending, total)
			if err != nil {
				cause = err
			}
		}
	}
	return s.broken, cause
}

// groupRecipients returns the recipients that are in none of the sets, and then those of each set. A recipient in
// several sets belongs to the first.
func groupRecipients(all []recipient, sets [][]string) [][]recipient {
	groupIndex := map[string]int{}
	for i, set := range slices.Backward(sets) {
		for _, to := range set {
			groupIndex[to] = i + 1
		}
	}
	groups := make([][]recipient, len(sets)+1)
	for _, r := range all {
		i := groupIndex[r.original]
		groups[i] = append(groups[i], r)
	}
	return groups
}

// addUnconfirmed records that a node may have accepted the message for the recipients, unless that is known.
func (r *Result) addUnconfirmed(recipients []recipient) {
	if slices.ContainsFunc(r.Unconfirmed, func(set []string) bool { return slices.Contains(set, recipients[0].original) }) {
		return
	}
	set := make([]string, len(recipients))
	for i, to := range recipients {
		set[i] = to.original
	}
	r.Unconfirmed = append(r.Unconfirmed, set)
}

// runTransaction runs one SMTP transaction and returns the recipients that exceeded the node's limit. The
// error explains why any others remain.
func (t *transfer) runTransaction(s *session, pending []recipient, total *Result) (deferred []recipient, cause error) {
	defer t.dropFinished()
	replies, err := t.sendEnvelope(s, pending)
	if err != nil {
		s.broken = true
		t.recordRejections(pending, replies, total)
		return nil, err
	}
	if first := replies[0]; !first.Positive() {
		return nil, t.recordReply(pending, first, total)
	}
	var accepted []recipient
	for i, reply := range replies[1:] {
		switch {
		case reply.Positive():
			accepted = append(accepted, pending[i])
		case isOverLimit(reply) && len(accepted) > 0:
			deferred = append(deferred, pending[i])
		default:
			if err := t.recordReply(pending[i:i+1], reply, total); err != nil {
				cause = err
			}
		}
	}
	if s.broken { // the content has not been sent, so nothing is unconfirmed
		return nil, cause
	}
	deferred = append(deferred, pending[len(replies)-1:]...)
	if len(accepted) == 0 {
		_, err := s.runCommands("RSET")
		s.broken = s.broken || err != nil
		return nil, errors.Join(cause, err)
	}
	if err := s.sendQueueFile(t.m.QueueFile); err != nil {
		s.broken = true
		return nil, err
	}
	reply, err := s.sendData(t.content)
	if err != nil {
		s.broken = true
		total.addUnconfirmed(accepted)
		return nil, err
	}
	return deferred, errors.Join(cause, t.recordReply(accepted, reply, total))
}

// recordRejections records the recipients that the replies to an incomplete envelope have rejected permanently.
// replies[0] is the reply to MAIL, whose failure applies to all of pending.
func (t *transfer) recordRejections(pending []recipient, replies []mail.Reply, total *Result) {
	if len(replies) == 0 {
		return
	}
	if first := replies[0]; !first.Positive() {
		_ = t.recordReply(pending, first, total) // the caller reports the lost connection
		return
	}
	for i, reply := range replies[1:] {
		if reply.Permanent() {
			_ = t.recordReply(pending[i:i+1], reply, total) // only a temporary failure is an error
		}
	}
}

// sendEnvelope sends MAIL and the RCPT commands, and returns their replies. It omits the rest of the recipients once
// the transaction is full, because every further transaction would offer all of them again. With an error, it returns
// the replies that have arrived.
func (t *transfer) sendEnvelope(s *session, pending []recipient) (replies []mail.Reply, err error) {
	commands := []string{s.mailCommand(t.m, t.from, t.content)}
	accepted := false
	for batch := range slices.Chunk(pending, maxPipelined-1) {
		for _, r := range batch {
			commands = append(commands, s.rcptCommand(t.m, r.address))
		}
		latest, err := s.runCommands(commands...)
		replies = append(replies, latest...)
		if err != nil {
			return replies, err
		}
		commands = nil
		latest = latest[len(latest)-len(batch):]
		accepted = accepted || slices.ContainsFunc(latest, mail.Reply.Positive)
		full := accepted && !slices.ContainsFunc(latest, func(r mail.Reply) bool { return !isOverLimit(r) })
		if full || !replies[0].Positive() {
			break
		}
	}
	return replies, nil
}

// isOverLimit reports whether a reply to RCPT asks for another transaction (RFC 5321, section 4.5.3.1.10).
func isOverLimit(r mail.Reply) bool { return r.Enhanced == "4.5.3" }

// dropFinished removes the recipients that have a final reply from t.remaining.
func (t *transfer) dropFinished() {
	t.remaining = slices.DeleteFunc(slices.Clone(t.remaining), func(r recipient) bool { return t.finished[r.original] })
}

// recordReply moves recipients to total.Taken or total.Refused according to the reply. A temporary failure
// leaves them pending and is returned as an error.
func (t *transfer) recordReply(recipients []recipient, reply mail.Reply, total *Result) error {
	if !reply.Positive() && !reply.Permanent() {
		return replyError{reply}
	}
	if t.finished == nil {
		t.finished = map[string]bool{}
	}
	for _, r := range recipients {
		t.finished[r.original] = true
		if reply.Positive() {
			total.Accepted = append(total.Accepted, r.original)
		} else {
			total.Rejected = append(total.Rejected, RejectedRecipient{r.original, reply})
		}
	}
	return nil
}

// Verify asks the first available node whether it would accept the recipients, and returns one reply for each.
// An error means that no node could answer.
func (s *Sender) Verify(ctx context.Context, from string, to []string) ([]mail.Reply, error) {
	sender, err := parseAddress(from)
	if err != nil {
		return nil, err
	}
	nodes := s.newGreetingRace(ctx)
	defer nodes.close()
	cause := errNoNodesLeft
	var replies []mail.Reply
	for {
		g, err := nodes.next()
		if err != nil {
			return nil, cause
		}
		latest, err := s.verifyAt(g, sender, to[len(replies):])
		replies = append(replies, latest...)
		if err == nil {
			return replies, nil
		}
		if slices.ContainsFunc(latest, mail.Reply.Permanent) { // as in submitToNodes
			nodes.reconnect(g.node)
		}
		cause = fmt.Errorf("%s: %w", g.node.Name, err)
	}
}

// verifyAt sends MAIL and RCPT commands to one node and returns the RCPT replies, with an error those that
// have arrived.
func (s *Sender) verifyAt(g greetingResult, from mail.Address, to []string) ([]mail.Reply, error) {
	c, err := g.openSession(s.Host)
	if err != nil {
		return nil, err
	}
	defer c.close()
	first, err := c.runCommands("MAIL FROM:" + c.formatPath(from))
	if err != nil {
		return nil, err
	}
	if !first[0].Positive() {
		return nil, replyError{first[0]}
	}
	var replies []mail.Reply
	for _, text := range to {
		a, err := parseAddress(text)
		if err != nil || a.IsNull() {
			replies = append(replies, invalidAddressReply())
			continue
		}
		reply, err := c.runCommands("RCPT TO:" + c.formatPath(a))
		if err != nil {
			return replies, err
		}
		if c.broken {
			return replies, replyError{reply[0]}
		}
		replies = append(replies, reply[0])
	}
	return replies, nil
}
