package simulation

import (
	"bufio"
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"net/netip"
	"strings"

	"quorumta/mail"
	"quorumta/queue/event"
	"quorumta/queue/intake"
	"quorumta/smtp"
)

// Client describes the client that sends a script.
type Client struct {
	// Addr is its apparent address.
	Addr netip.Addr
	// TLS encrypts the session from the start, whatever the listener offers or requires.
	TLS bool
	// Login is the user that the client logs in as before the script, or "". No password is checked.
	Login string
	// Written marks the input as a prepared script, so the message after a rejected DATA is skipped.
	Written bool
}

// scriptID is the queue ID of every message in a script.
const scriptID mail.MessageID = "00000000000000000000"

// Play sends each line of in to the first listener of o, and prints both sides and the accepted messages to out. It returns
// when the input ends or the server disconnects.
func Play(ctx context.Context, o smtp.Options, c Client, in *bufio.Reader, out io.Writer) error {
	l := o.Listeners[0]
	l.Address = "" // the client is on the network
	l.TLS = smtp.TLSOff
	if c.TLS {
		l.TLS = smtp.TLSImplicit
	}
	o.Listeners = []smtp.Listener{l}
	memory := &store{ctx: ctx, id: scriptID}
	memory.onCommit = func(s intake.Submission) { printSubmission(out, &s, memory.content.Len()) }
	o.Store = memory
	server, err := smtp.NewSimulator(o)
	if err != nil {
		return err
	}
	session, err := server.Connect(ctx, smtp.SimulatedClient{Listener: l.Name, Addr: c.Addr, AnyPassword: c.Login != ""})
	if err != nil {
		return err
	}
	defer session.Close()
	session.OnReplyLine = func(line string) { fmt.Fprintln(out, "< "+line) }
	err = c.send(session, in, out)
	if errors.Is(err, io.EOF) || errors.Is(err, io.ErrClosedPipe) {
		return nil // the server has replied and disconnected
	}
	return err
}

// send sends the input and reads the replies until either side ends.
func (c *Client) send(session *smtp.SimulatedSession, in *bufio.Reader, out io.Writer) error {
	const ready, startContent = 220, 354
	command := func(line string) (smtp.SimulatedReply, error) {
		fmt.Fprintln(out, "> "+line)
		return session.Command(line)
	}
	reply, err := session.ReadReply()
	if c.Login != "" && err == nil && reply.Code == ready {
		_, err = command("EHLO trial.invalid")
		if err == nil {
			_, err = command("AUTH PLAIN " + base64.StdEncoding.EncodeToString([]byte("\x00"+c.Login+"\x00trial")))
		}
	}
	for inContent, skipsContent := false, false; err == nil; {
		line, readErr := in.ReadString('\n')
		line = strings.TrimRight(line, "\r\n")
		switch {
		case readErr != nil && line == "":
			return nil
		case skipsContent:
			skipsContent = line != "."
		case inContent && line != ".":
			err = session.SendLine(line)
		case inContent:
			inContent = false
			_, err = session.Command(line)
		default:
			reply, err = command(line)
			inContent = reply.Code == startContent
			skipsContent = !inContent && c.Written && strings.EqualFold(strings.TrimSpace(line), "DATA")
		}
	}
	return err
}

// printSubmission prints the envelope of an accepted message and the actions of rules.
func printSubmission(out io.Writer, s *intake.Submission, sizeBytes int) {
	printf := func(format string, a ...any) { _, _ = fmt.Fprintf(out, "  "+format+"\n", a...) }
	printf("accepted: from <%s>, %d bytes, by %s", s.Envelope.From, sizeBytes, strings.Join(event.RuleNames(s.Rules), ", "))
	if !s.AssignedApplication.IsZero() {
		printf("application %s", s.AssignedApplication)
	}
	for i, r := range s.Envelope.Recipients {
		printf("to <%s>", r.Address)
		for _, t := range s.PolicyActions {
			if !t.AppliesTo(uint32(i)) {
				continue
			}
			for _, v := range t.Handling.Vars {
				printf("  %s sets %s: %s", t.Rule, v.Name, mail.Untaint(v.Text))
			}
			for _, field := range t.Handling.Add {
				printf("  %s adds %s", t.Rule, field)
			}
			for _, name := range t.Handling.Remove {
				printf("  %s removes %s", t.Rule, name)
			}
			if t.Hold {
				printf("  %s puts it on hold", t.Rule)
			}
		}
	}
	if s.Journal != nil {
		for _, r := range s.Journal.Envelope.Recipients {
			printf("journal report to <%s>", r.Address)
		}
	}
	for _, e := range s.Header {
		if e.RemovePrefix != "" {
			printf("header removed: %s", unfold(e.RemovePrefix))
		}
		if e.Insert != "" {
			printf("header added: %s", unfold(e.Insert))
		}
	}
}

// unfold returns a header on one line.
func unfold(header string) string { return strings.Join(strings.Fields(header), " ") }
