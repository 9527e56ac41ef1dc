package smtpclient

import (
	"time"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/codes"
	"go.opentelemetry.io/otel/trace"

	"quorumta/delivery/transport"
	"quorumta/internal/tracing"
	"quorumta/mail"
)

// startStep starts the span of one step of the dialogue, if the current call is being traced.
func (c *Conn) startStep(name string) trace.Span {
	_, span := tracing.Start(c.ctx, name)
	return span
}

// endStep ends the span of a step with the server's reply, which may be zero, or with an error.
func endStep(span trace.Span, reply mail.Reply, err error) {
	if !span.IsRecording() {
		return
	}
	if reply.Code != 0 {
		span.SetAttributes(attribute.Int("smtp.response.status_code", reply.Code))
	}
	if reply.Code >= 400 {
		span.SetStatus(codes.Error, reply.String())
	}
	tracing.End(span, err)
}

// readStep is read within the span of a step.
func (c *Conn) readStep(name string, limit time.Duration) (mail.Reply, error) {
	span := c.startStep(name)
	reply, _, err := c.readReplyWithin(limit)
	endStep(span, reply, err)
	return reply, err
}

// commandStep is commandLines within the span of a step.
func (c *Conn) commandStep(name, command string, limit time.Duration) (mail.Reply, []string, error) {
	span := c.startStep(name)
	reply, lines, err := c.commandLines(command, limit)
	endStep(span, reply, err)
	return reply, lines, err
}

// spanName returns the span name of an envelope command. With pipelining, the span covers the wait for the
// command's reply after the previous one.
func (s step) spanName() string {
	switch {
	case s.line == "RSET":
		return "smtp.rset"
	case s.phase == transport.PhaseMail:
		return "smtp.mail"
	case s.phase == transport.PhaseRcpt:
		return "smtp.rcpt"
	}
	return "smtp.data_command" // smtp.data is the whole transaction
}
