package submit

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"

	"quorumta/mail"
	"quorumta/mail/header"
)

// Node is where messages are handed in.
type Node struct {
	// Name is what messages call it.
	Name string
	// Dial connects to it, and does not wait for long.
	Dial func(context.Context) (net.Conn, error)
	// Domain is what names without one get; "" leaves that to the node.
	Domain string
	// TLS is used where the node offers STARTTLS, which RequireTLS demands; nil: it is not.
	TLS        *tls.Config
	RequireTLS bool
}

// Sender offers messages to nodes.
type Sender struct {
	// Host is the name of this host.
	Host string
	// Nodes are asked in their order.
	Nodes []Node
}

// Result is what came of a message.
type Result struct {
	// Taken are the recipients for whom a node has the message, and Refused those who
	// will never have it.
	Taken   []string
	Refused []Refused
	// Left are those for whom no node has taken it yet, and Why says what the last one had
	// against it.
	Left []string
	Why  error
	// Silent: no node has answered at all, so that there is no use in offering others now.
	Silent bool
}

// Refused is a recipient whom a node has refused for good.
type Refused struct {
	To    string
	Reply mail.Reply
}

// AtFault reports whether an error of Send is the message's own: no node will ever take it.
func AtFault(err error) bool {
	return errors.Is(err, mail.ErrBadAddress) || errors.Is(err, header.ErrTooLong)
}

// Send offers a message to the nodes until all its recipients are taken or refused. An error
// means that no node could be asked: AtFault tells why.
func (s *Sender) Send(ctx context.Context, m *Message) (Result, error) {
	from, err := address(m.From)
	if err != nil {
		return Result{}, fmt.Errorf("invalid sender %s: %w", mail.Printable(m.From), err)
	}
	total := Result{Why: errors.New("no nodes are configured"), Silent: true}
	t := transfer{m: m, from: from}
	for _, to := range m.To {
		a, err := address(to)
		if err != nil || a.IsNull() {
			total.Refused = append(total.Refused, Refused{to, notAddress()})
			continue
		}
		t.left = append(t.left, recipient{to, a})
	}
	for _, n := range s.Nodes {
		if len(t.left) == 0 {
			break
		}
		if t.content, err = m.completed(n.Domain, s.Host); err != nil {
			return total, err
		}
		if err := t.offer(ctx, &n, s.Host, &total); err != nil {
			total.Why = fmt.Errorf("%s: %w", n.Name, err)
		}
	}
	for _, r := range t.left {
		total.Left = append(total.Left, r.given)
	}
	if len(t.left) == 0 {
		total.Why = nil
	}
	return total, nil
}

// notAddress is what a node would say of a recipient that it need not be asked about.
func notAddress() mail.Reply {
	return mail.Reply{Code: 501, Enhanced: "5.1.3", Text: "Invalid mail address"}
}

// recipient is one as a program has named it, and as it is.
type recipient struct {
	given   string
	address mail.Address
}

// transfer is a message on its way to nodes.
type transfer struct {
	m       *Message
	from    mail.Address
	content *content
	left    []recipient
}

// offer offers the message to a node. The error says why it has not taken it for all.
func (t *transfer) offer(ctx context.Context, n *Node, host string, total *Result) error {
	s, err := n.open(ctx, host)
	if err != nil {
		return err
	}
	defer s.close()
	defer context.AfterFunc(ctx, func() { _ = s.conn.Close() })()
	total.Silent = false
	// A node takes so many recipients at a time, and the rest with another copy.
	var why error
	for todo := t.left; len(todo) > 0; {
		var later []recipient
		if later, err = t.transaction(s, todo, total); err != nil {
			why = err
		}
		todo = later
	}
	return why
}

// transaction offers the message for some recipients, and returns those who were too many. The
// error says why others are left.
func (t *transfer) transaction(s *session, todo []recipient, total *Result) (later []recipient, why error) {
	commands := []string{s.mail(t.m, t.from, t.content)}
	for _, r := range todo {
		commands = append(commands, s.rcpt(t.m, r.address))
	}
	replies, err := s.command(commands...)
	if err != nil {
		return nil, err
	}
	if first := replies[0]; !first.Positive() {
		return nil, t.settle(todo, first, total)
	}
	var taken []recipient
	for i, reply := range replies[1:] {
		switch {
		case reply.Positive():
			taken = append(taken, todo[i])
		case reply.Enhanced == "4.5.3" && len(taken) > 0:
			later = append(later, todo[i])
		default:
			if err := t.settle(todo[i:i+1], reply, total); err != nil {
				why = err
			}
		}
	}
	if len(taken) == 0 {
		_, err := s.command("RSET")
		return nil, errors.Join(why, err)
	}
	reply, err := s.data(t.content)
	if err != nil {
		return nil, err
	}
	return later, errors.Join(why, t.settle(taken, reply, total))
}

// settle notes what a node has said of recipients. Who is neither taken nor refused for good
// is left, and the error says why.
func (t *transfer) settle(about []recipient, reply mail.Reply, total *Result) error {
	if !reply.Positive() && !reply.Permanent() {
		return refusal{reply}
	}
	gone := map[string]bool{}
	for _, r := range about {
		gone[r.given] = true
		if reply.Positive() {
			total.Taken = append(total.Taken, r.given)
		} else {
			total.Refused = append(total.Refused, Refused{r.given, reply})
		}
	}
	var left []recipient
	for _, r := range t.left {
		if !gone[r.given] {
			left = append(left, r)
		}
	}
	t.left = left
	return nil
}

// Verify asks the first node that answers whether it would take mail for recipients. There is
// a reply for each; an error means that nobody can tell now.
func (s *Sender) Verify(ctx context.Context, from string, to []string) ([]mail.Reply, error) {
	sender, err := address(from)
	if err != nil {
		return nil, err
	}
	why := errors.New("no nodes are configured")
	for _, n := range s.Nodes {
		replies, err := s.verify(ctx, &n, sender, to)
		if err == nil {
			return replies, nil
		}
		why = fmt.Errorf("%s: %w", n.Name, err)
	}
	return nil, why
}

func (s *Sender) verify(ctx context.Context, n *Node, from mail.Address, to []string) ([]mail.Reply, error) {
	c, err := n.open(ctx, s.Host)
	if err != nil {
		return nil, err
	}
	defer c.close()
	first, err := c.command("MAIL FROM:" + c.path(from))
	if err != nil {
		return nil, err
	}
	if !first[0].Positive() {
		return nil, refusal{first[0]}
	}
	replies := make([]mail.Reply, len(to))
	for i, text := range to {
		a, err := address(text)
		if err != nil || a.IsNull() {
			replies[i] = notAddress()
			continue
		}
		reply, err := c.command("RCPT TO:" + c.path(a))
		if err != nil {
			return nil, err
		}
		replies[i] = reply[0]
	}
	return replies, nil
}
