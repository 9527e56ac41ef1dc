package sendmail

import (
	"bytes"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"log/syslog"
	"net"
	"strings"
	"time"

	"quorumta/mail"
	"quorumta/sendmail/submit"
)

// deliver reads a message from standard input and submits it to a node.
func (p *program) deliver(ctx context.Context, c *CommandLine) error {
	m, err := c.ReadMessage(p.stdin, currentAccount(), time.Now())
	if err != nil {
		return err
	}
	return p.send(ctx, m, c.Verbose)
}

// send submits a message to a node. Recipients that fail temporarily are spooled on this host. If only some recipients are
// rejected, the sender gets a bounce.
func (p *program) send(ctx context.Context, m *submit.Message, verbose bool) error {
	s, err := p.conf.newSender()
	if err != nil {
		return &exitError{Status: exitConfig, Err: err}
	}
	r, err := p.submitOrSpool(ctx, *s, m)
	if err != nil {
		return err
	}
	if len(r.Removed) == len(m.To) {
		return exitErrorf(exitDataErr, "no recipients remain, because -t removes the addresses given as arguments")
	}
	if len(r.Rejected)+len(r.Removed) == len(m.To) {
		return rejectionError(r.Rejected)
	}
	if verbose {
		fmt.Fprintf(p.stdout, "%d recipients accepted by a node, %d rejected, %d spooled on this host\n", len(r.Accepted), len(r.Rejected), len(r.Remaining))
	}
	if len(r.Rejected) == 0 {
		return nil
	}
	// A caller that sees a failure would resend to all recipients, so partial rejections are reported with a
	// DSN.
	report := m.NewBounce(r.Rejected, strings.ToLower(rand.Text()), s.Host, time.Now())
	if report == nil {
		return nil
	}
	_, err = p.submitOrSpool(ctx, *s, report)
	return err
}

// greetingTimeout is how long a message that can be spooled waits for a greeting. It exceeds the usual greeting delays.
const greetingTimeout = 7 * time.Second

// submitOrSpool submits a message, and spools it for the recipients that remain. If that fails, it waits for the nodes
// whose greetings were late.
func (p *program) submitOrSpool(ctx context.Context, s submit.Sender, m *submit.Message) (submit.Result, error) {
	s.GreetingTimeout = greetingTimeout
	r, err := s.Send(ctx, m)
	if err != nil {
		return r, submissionFailure(err)
	}
	if err := p.spoolRemaining(m, r); err == nil || !r.GreetingTimedOut {
		return r, err
	}
	s.GreetingTimeout = 0
	retryResult, err := s.Send(ctx, m.Remainder(r))
	if err != nil {
		return r, submissionFailure(err)
	}
	retryResult.Accepted = append(r.Accepted, retryResult.Accepted...)
	retryResult.Rejected = append(r.Rejected, retryResult.Rejected...)
	retryResult.Removed = append(r.Removed, retryResult.Removed...)
	return retryResult, p.spoolRemaining(m, retryResult)
}

// submissionFailure adds the exit status to an error from Sender.Send.
func submissionFailure(err error) error {
	if submit.IsInvalidMessage(err) {
		return &exitError{Status: exitDataErr, Err: err}
	}
	return &exitError{Status: exitIOErr, Err: err}
}

// rejectionError returns the error, with its exit status, for a message whose recipients were all rejected.
func rejectionError(list []submit.RejectedRecipient) error {
	status := exitUnavailable
	if strings.HasPrefix(list[0].Reply.Enhanced, "5.1.") {
		status = exitNoUser
	}
	const maxAttempts = 10
	var lines []string
	for _, r := range list[:min(len(list), maxAttempts)] {
		lines = append(lines, fmt.Sprintf("<%s>: %s", mail.Printable(r.To), mail.Printable(r.Reply.String())))
	}
	if len(list) > maxAttempts {
		lines = append(lines, fmt.Sprintf("and %d more", len(list)-maxAttempts))
	}
	return exitErrorf(status, "%s", strings.Join(lines, "\n"))
}

// spoolRemaining writes the message to the local spool for the recipients that no node accepted, and logs to
// syslog that it is not replicated.
func (p *program) spoolRemaining(m *submit.Message, r submit.Result) error {
	if len(r.Remaining) == 0 {
		return nil
	}
	if err := submit.DropDir(p.conf.DropDir).Put(m.Remainder(r)); err != nil {
		return &exitError{Status: exitTempFail, Err: fmt.Errorf("no node accepted the message: %w; spooling it on this host also failed: %w", r.Err, err)}
	}
	if log, err := syslog.New(syslog.LOG_MAIL|syslog.LOG_WARNING, "quorumta-client"); err == nil {
		_ = log.Warning(fmt.Sprintf("no node is accepting mail; message spooled on this host without replication: id=%s from=%s recipients=%d folder=%s reason=%q",
			m.ID, mail.Printable(m.From), len(r.Remaining), p.conf.DropDir, r.Err))
		_ = log.Close() // the mail is spooled even if logging fails
	}
	return nil
}

// The exit statuses of -bv, as in Exim.
const (
	exitUnverified = 1
	exitRejected   = 2
)

// verify implements -bv: it prints whether a node would accept mail for each address.
func (p *program) verify(ctx context.Context, c *CommandLine) error {
	s, err := p.conf.newSender()
	if err != nil {
		return &exitError{Status: exitConfig, Err: err}
	}
	list := c.Recipients()
	if len(list) == 0 {
		return exitErrorf(exitUsage, "no recipient address given")
	}
	replies, err := s.Verify(ctx, currentAccount().Name, list)
	if err != nil {
		return &exitError{Status: exitUnverified, Err: err}
	}
	worst := exitStatus(0)
	for i, r := range replies {
		text := "is accepted"
		switch {
		case r.Permanent():
			text = "is rejected: " + r.String()
			worst = exitRejected
		case !r.Positive():
			text = "cannot be verified now: " + r.String()
			worst = max(worst, exitUnverified)
		}
		if _, err := fmt.Fprintf(p.stdout, "%s %s\n", mail.Printable(list[i]), mail.Printable(text)); err != nil {
			return err
		}
	}
	if worst != 0 {
		return exitErrorf(worst, "some addresses were rejected or could not be verified")
	}
	return nil
}

// proxySMTP implements -bs: it connects standard input and output to the SMTP service of the first node that
// greets.
func (p *program) proxySMTP(ctx context.Context) error {
	s, err := p.conf.newSender()
	if err != nil {
		return &exitError{Status: exitConfig, Err: err}
	}
	conn, greeting, err := s.Connect(ctx)
	if err != nil {
		_, _ = fmt.Fprint(p.stdout, "421 4.3.2 No node is accepting mail, try again later\r\n")
		return &exitError{Status: exitTempFail, Err: err}
	}
	defer context.AfterFunc(ctx, func() { _ = conn.Close() })()
	go func() {
		_, _ = io.Copy(conn, p.stdin) // the node ends the session
		if halfCloser, ok := conn.(interface{ CloseWrite() error }); ok {
			_ = halfCloser.CloseWrite()
		}
	}()
	_, err = io.Copy(p.stdout, io.MultiReader(bytes.NewReader(greeting), conn))
	if err != nil && !errors.Is(err, net.ErrClosed) {
		return &exitError{Status: exitIOErr, Err: err}
	}
	return nil
}
