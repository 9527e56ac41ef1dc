package outgoing

import (
	"errors"
	"fmt"
	"io"

	"quorumta/delivery/convert"
	"quorumta/delivery/egress"
	"quorumta/mail"
)

// Fit converts 8-bit content and overlong lines as how specifies, or returns a *Refusal if the message cannot
// be sent. sevenBit is set if the server lacks 8BITMIME. Call Fit before Prepare, so that signatures cover the
// converted message. It may read the content one extra time.
func (l *Letter) Fit(sevenBit bool, how egress.Convert) error {
	eight := sevenBit && how.EightBit != egress.EightBitLeave
	long := how.LongLines == egress.LinesRepair || how.LongLines == egress.LinesRefuse
	if !eight && !long {
		return nil
	}
	survey, err := l.survey()
	switch {
	case err != nil:
		return err
	case long && how.LongLines == egress.LinesRefuse && survey.LongLines:
		return permanentRefusal("5.6.0", fmt.Sprintf("the message has lines longer than %d bytes", convert.MaxLine))
	case eight && how.EightBit == egress.EightBitRefuse && survey.EightBit:
		return permanentRefusal("5.6.3", "the message has 8-bit content, which the server does not accept")
	}
	plan, err := survey.Plan(convert.Want{SevenBit: eight, Header: eight && !l.UTF8, Lines: how.LongLines == egress.LinesRepair})
	if err != nil {
		return conversionFailure(how, err)
	}
	if plan != nil {
		if l.stored.open == nil {
			l.stored.open = l.Open
		}
		l.Content, l.Open, l.Size = plan.Reader(l.Content), convertedOpener(plan, l.Open), plan.Size()
	}
	return nil
}

// survey scans the content for 8-bit data and overlong lines.
func (l *Letter) survey() (*convert.Survey, error) {
	content, err := l.Open()
	if err != nil {
		return nil, err
	}
	defer func() { _ = content.Close() }()
	return convert.Look(content)
}

// conversionFailure handles a message that cannot be converted (RFC 6152, section 3). It returns nil under
// EightBitTry, which sends it unchanged, and otherwise a permanent Refusal.
func conversionFailure(how egress.Convert, err error) error {
	if how.EightBit == egress.EightBitTry {
		return nil
	}
	return permanentRefusal("5.6.3", "the message cannot be converted to a format that the server accepts: "+err.Error())
}

// permanentRefusal returns a Refusal with reply code 554.
func permanentRefusal(enhanced, text string) error {
	return &Refusal{Reply: mail.Reply{Code: 554, Enhanced: enhanced, Text: text}, Err: errors.New(text)}
}

// convertedOpener wraps open so that it returns the content converted by plan.
func convertedOpener(plan *convert.Plan, open func() (io.ReadCloser, error)) func() (io.ReadCloser, error) {
	return func() (io.ReadCloser, error) {
		content, err := open()
		if err != nil {
			return nil, err
		}
		return struct {
			io.Reader
			io.Closer
		}{plan.Reader(content), content}, nil
	}
}
