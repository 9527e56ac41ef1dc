package outgoing

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"slices"

	"quorumta/delivery/egress"
	"quorumta/mail"
	"quorumta/mail/header"
)

// Convert converts 8-bit content and overlong lines as settings specify, or returns a *PrepareError if the message
// cannot be sent. sevenBit is set if the server lacks 8BITMIME. Call Convert before Prepare, so that signatures cover
// the converted message. It may read the content one extra time.
func (in *Input) Convert(sevenBit bool, settings egress.Conversion) error {
	checkEightBit := sevenBit && settings.EightBit != egress.EightBitLeave
	checkLongLines := settings.LongLines == egress.LinesRepair || settings.LongLines == egress.LinesRefuse
	byDefault, err := in.repairsByDefault(settings)
	if err != nil || (!checkEightBit && !checkLongLines && !byDefault) {
		return err
	}
	survey, err := in.scan()
	switch {
	case err != nil:
		return err
	case checkLongLines && settings.LongLines == egress.LinesRefuse && survey.LongLines:
		return permanentError("5.6.0", fmt.Sprintf("the message has lines longer than %d bytes", maxLineOctets))
	case checkEightBit && settings.EightBit == egress.EightBitRefuse && survey.EightBit:
		return permanentError("5.6.3", "the message has 8-bit content, which the server does not accept")
	}
	want := ConversionRequirements{
		SevenBit: checkEightBit, Header: checkEightBit && !in.UTF8, Lines: byDefault || settings.LongLines == egress.LinesRepair, KeepPlain: byDefault,
	}
	plan, err := survey.Plan(want)
	if err != nil && byDefault { // the server may accept the long lines
		want.Lines = false
		plan, err = survey.Plan(want)
	}
	if err != nil {
		return conversionFailure(settings, err)
	}
	if plan != nil {
		if in.stored.open == nil {
			in.stored.open = in.Open
		}
		in.Content = plan.Reader(in.Content)
		in.Open = convertedOpener(plan, in.Open)
		in.Size = plan.Size()
	}
	return nil
}

// repairsByDefault reports whether overlong lines are to be repaired although the transport does not say so. A
// message that keeps a DKIM or ARC signature is left alone: the repair would certainly break the signature, whereas
// the server may accept the lines.
func (in *Input) repairsByDefault(settings egress.Conversion) (bool, error) {
	if settings.LongLines != "" || !in.stored.longLines || in.FinalDelivery {
		return false, nil
	}
	content, err := in.Open()
	if err != nil {
		return false, err
	}
	defer func() { _ = content.Close() }()
	h, err := header.Read(bufio.NewReader(content), maxHeaderBytes)
	if errors.Is(err, header.ErrTooLong) {
		return false, nil
	}
	removed := header.FieldMatcher(in.Remove)
	signed := slices.ContainsFunc(h, func(f header.Field) bool {
		return (f.Is("DKIM-Signature") || f.Is("ARC-Message-Signature")) && !removed(f)
	})
	return !signed, err
}

// scan scans the content for 8-bit data and overlong lines.
func (in *Input) scan() (*ContentScan, error) {
	content, err := in.Open()
	if err != nil {
		return nil, err
	}
	defer func() { _ = content.Close() }()
	return ScanContent(content)
}

// conversionFailure handles a message that cannot be converted (RFC 6152, section 3). It returns nil under
// EightBitTry, which sends it unchanged, and otherwise a permanent PrepareError.
func conversionFailure(settings egress.Conversion, err error) error {
	if settings.EightBit == egress.EightBitTry {
		return nil
	}
	return permanentError("5.6.3", "the message cannot be converted to a format that the server accepts: "+err.Error())
}

// permanentError returns a PrepareError with reply code 554.
func permanentError(enhanced, text string) error {
	return &PrepareError{Reply: mail.Reply{Code: 554, Enhanced: enhanced, Text: text}, Err: errors.New(text)}
}

// convertedOpener wraps open so that it returns the content converted by plan.
func convertedOpener(plan *ConversionPlan, open func() (io.ReadCloser, error)) func() (io.ReadCloser, error) {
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
