package smtp

import (
	"errors"
	"fmt"

	gosmtp "github.com/emersion/go-smtp"

	"quorumta/mail"
	"quorumta/queue/intake"
)

// rejectCode identifies one of the server's fixed rejection replies.
type rejectCode uint8

const (
	rejectUnavailable rejectCode = iota
	rejectDiskFull
	rejectPolicyFailed
	rejectBadSender
	rejectBadRecipient
	rejectLoop
	rejectLongHeader
	rejectTooLargeToFilter
	rejectMalformed
	rejectForged
	rejectBackscatter
	rejectUnauthorizedSender
	rejectUnauthorizedAuthor
	rejectTooManyAuthors
	rejectAuthExpired
)

// rejectReplies holds the reply for each refusal.
var rejectReplies = [...]gosmtp.SMTPError{
	rejectUnavailable:      {Code: 451, EnhancedCode: gosmtp.EnhancedCode{4, 3, 0}, Message: "Queue temporarily unavailable, try again later"},
	rejectDiskFull:         {Code: 452, EnhancedCode: gosmtp.EnhancedCode{4, 3, 1}, Message: "Insufficient storage, try again later"},
	rejectPolicyFailed:     {Code: 451, EnhancedCode: gosmtp.EnhancedCode{4, 3, 5}, Message: "Temporary policy failure, try again later"},
	rejectBadSender:        {Code: 501, EnhancedCode: gosmtp.EnhancedCode{5, 1, 7}, Message: "Invalid sender address"},
	rejectBadRecipient:     {Code: 501, EnhancedCode: gosmtp.EnhancedCode{5, 1, 3}, Message: "Invalid recipient address"},
	rejectLoop:             {Code: 554, EnhancedCode: gosmtp.EnhancedCode{5, 4, 6}, Message: "Too many Received headers, possible mail loop"},
	rejectLongHeader:       {Code: 554, EnhancedCode: gosmtp.EnhancedCode{5, 6, 0}, Message: "Message header is too long"},
	rejectTooLargeToFilter: {Code: 552, EnhancedCode: gosmtp.EnhancedCode{5, 3, 4}, Message: "Message is too large for the content filter"},
	rejectMalformed:        {Code: 554, EnhancedCode: gosmtp.EnhancedCode{5, 6, 0}, Message: "The message cannot be parsed"},
	rejectForged: {
		Code: 550, EnhancedCode: gosmtp.EnhancedCode{5, 7, 1}, Message: "No mail was sent from this address: the return path is forged or has expired",
	},
	rejectBackscatter: {
		Code: 550, EnhancedCode: gosmtp.EnhancedCode{5, 7, 1}, Message: "No mail was sent from this address: the return path lacks its BATV tag",
	},
	// RFC 6409, section 6.1.
	rejectUnauthorizedSender: {Code: 553, EnhancedCode: gosmtp.EnhancedCode{5, 7, 1}, Message: "You are not authorized to use this sender address"},
	rejectUnauthorizedAuthor: {Code: 550, EnhancedCode: gosmtp.EnhancedCode{5, 7, 1}, Message: "You are not authorized to use the address in the From header"},
	rejectTooManyAuthors:     {Code: 550, EnhancedCode: gosmtp.EnhancedCode{5, 7, 1}, Message: "Too many addresses in the From header"},
	rejectAuthExpired: {
		Code: 421, EnhancedCode: gosmtp.EnhancedCode{4, 7, 0}, Message: "Authentication is no longer valid, reconnect and authenticate again",
	},
}

// reply returns the SMTP reply for r. The pointer is shared and must not be modified.
func (r rejectCode) reply() *gosmtp.SMTPError { return &rejectReplies[r] }

// queueFailureReply returns the 4xx reply for a queue failure.
func queueFailureReply(err error) *gosmtp.SMTPError {
	if errors.Is(err, intake.ErrDiskFull) {
		return rejectDiskFull.reply()
	}
	return rejectUnavailable.reply()
}

// toSMTPError converts a policy reply to an SMTPError.
func toSMTPError(r mail.Reply) *gosmtp.SMTPError {
	e := &gosmtp.SMTPError{Code: r.Code, Message: r.Text}
	c := &e.EnhancedCode
	if _, err := fmt.Sscanf(r.Enhanced, "%d.%d.%d", &c[0], &c[1], &c[2]); err != nil {
		e.EnhancedCode = gosmtp.EnhancedCodeNotSet
	}
	return e
}

// fromSMTPError is the inverse of toSMTPError.
func fromSMTPError(e *gosmtp.SMTPError) mail.Reply {
	r := mail.Reply{Code: e.Code, Text: e.Message}
	if c := e.EnhancedCode; c[0] > 0 {
		r.Enhanced = fmt.Sprintf("%d.%d.%d", c[0], c[1], c[2])
	}
	return r
}

// queuedReply returns the 250 reply with the queue ID. go-smtp's Session passes it as an error.
func queuedReply(id mail.MessageID) *gosmtp.SMTPError {
	return &gosmtp.SMTPError{
		Code: 250, EnhancedCode: gosmtp.EnhancedCode{2, 0, 0},
		Message: "Ok: queued as " + string(id),
	}
}
