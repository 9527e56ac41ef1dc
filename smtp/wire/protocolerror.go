package wire

import gosmtp "github.com/emersion/go-smtp"

// protocolError identifies a defect in a command or in content. The zero value means none.
type protocolError uint8

const (
	noError protocolError = iota
	bareLF
	bareCR
	nulByte
	longLine
	tooBig
	smuggled
	needsUTF8
	binaryPart
)

// errorReplies holds the reply for each fault. The session's Read returns a content fault immediately; the client
// gets it when the content ends.
var errorReplies = [...]gosmtp.SMTPError{
	bareLF:    {Code: 550, EnhancedCode: gosmtp.EnhancedCode{5, 5, 2}, Message: "Message contains a bare LF; lines must end with CR LF (RFC 5321, 2.3.8)"},
	bareCR:    {Code: 550, EnhancedCode: gosmtp.EnhancedCode{5, 5, 2}, Message: "Message contains a bare CR; lines must end with CR LF (RFC 5321, 2.3.8)"},
	nulByte:   {Code: 550, EnhancedCode: gosmtp.EnhancedCode{5, 6, 0}, Message: "Message contains a NUL byte"},
	longLine:  {Code: 550, EnhancedCode: gosmtp.EnhancedCode{5, 6, 0}, Message: "Message contains a line that is too long"},
	tooBig:    {Code: 552, EnhancedCode: gosmtp.EnhancedCode{5, 3, 4}, Message: "Message exceeds the size limit"},
	smuggled:  {Code: 521, EnhancedCode: gosmtp.EnhancedCode{5, 5, 2}, Message: "Invalid line endings around a lone dot (possible SMTP smuggling); closing"},
	needsUTF8: {Code: 553, EnhancedCode: gosmtp.EnhancedCode{5, 6, 7}, Message: "Non-ASCII addresses require SMTPUTF8"},
	binaryPart: {
		Code: 550, EnhancedCode: gosmtp.EnhancedCode{5, 6, 0},
		Message: "Message has a binary or UTF-16 part that cannot be relayed unchanged; encode it as base64",
	},
}

// reply returns the SMTP reply for f, which must not be noError.
func (f protocolError) reply() *gosmtp.SMTPError { return &errorReplies[f] }
