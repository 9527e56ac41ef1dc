package wire

import gosmtp "github.com/emersion/go-smtp"

// paramError identifies an error in a parameter.
type paramError uint8

const (
	paramSyntax paramError = iota
	paramDuplicate
	paramUnknown
	badSize
	badBody
	badRet
	badEnvID
	badNotify
	badORCPT
	badHoldFor
	badHoldUntil
	releaseTooLate
	badPriority
	badBy
	deadlineTooSoon
	deadlineBeforeRelease
	badAuth
)

// paramErrorReplies holds the reply for each fault.
var paramErrorReplies = [...]gosmtp.SMTPError{
	paramSyntax:    {Code: 501, EnhancedCode: gosmtp.EnhancedCode{5, 5, 4}, Message: "Syntax error in the parameters"},
	paramDuplicate: {Code: 501, EnhancedCode: gosmtp.EnhancedCode{5, 5, 4}, Message: "Duplicate parameter"},
	paramUnknown:   {Code: 555, EnhancedCode: gosmtp.EnhancedCode{5, 5, 4}, Message: "Unknown or unsupported parameter"},
	badSize:        {Code: 501, EnhancedCode: gosmtp.EnhancedCode{5, 5, 4}, Message: "SIZE must be a number"},
	badBody:        {Code: 501, EnhancedCode: gosmtp.EnhancedCode{5, 5, 4}, Message: "BODY must be 7BIT or 8BITMIME"},
	badRet:         {Code: 501, EnhancedCode: gosmtp.EnhancedCode{5, 5, 4}, Message: "RET must be FULL or HDRS"},
	badEnvID:       {Code: 501, EnhancedCode: gosmtp.EnhancedCode{5, 5, 4}, Message: "ENVID must be xtext of at most 100 printable characters"},
	badNotify:      {Code: 501, EnhancedCode: gosmtp.EnhancedCode{5, 5, 4}, Message: "NOTIFY must be NEVER or a list of SUCCESS, FAILURE, DELAY"},
	badORCPT:       {Code: 501, EnhancedCode: gosmtp.EnhancedCode{5, 5, 4}, Message: "ORCPT must be type;xtext of at most 500 characters"},
	badHoldFor:     {Code: 501, EnhancedCode: gosmtp.EnhancedCode{5, 5, 4}, Message: "HOLDFOR must be a number of seconds from 1 to 999999999"},
	badHoldUntil:   {Code: 501, EnhancedCode: gosmtp.EnhancedCode{5, 5, 4}, Message: "HOLDUNTIL must be a timestamp such as 2006-01-02T15:04:05Z"},
	releaseTooLate: {Code: 501, EnhancedCode: gosmtp.EnhancedCode{5, 5, 4}, Message: "Release time exceeds the FUTURERELEASE limit"},
	badPriority:    {Code: 501, EnhancedCode: gosmtp.EnhancedCode{5, 5, 4}, Message: "MT-PRIORITY must be a number from -9 to 9"},
	badBy: {
		Code: 501, EnhancedCode: gosmtp.EnhancedCode{5, 5, 4},
		Message: "BY must be a number of seconds (at most nine digits, positive with R) followed by ;N, ;R, ;NT or ;RT",
	},
	deadlineTooSoon:       {Code: 555, EnhancedCode: gosmtp.EnhancedCode{5, 5, 4}, Message: "BY time is below the DELIVERBY minimum"},
	deadlineBeforeRelease: {Code: 501, EnhancedCode: gosmtp.EnhancedCode{5, 5, 4}, Message: "BY deadline must be after the release time"},
	badAuth:               {Code: 501, EnhancedCode: gosmtp.EnhancedCode{5, 5, 4}, Message: "AUTH must be <> or an xtext-encoded address"},
}

// reply returns the SMTP reply for f.
func (f paramError) reply() *gosmtp.SMTPError { return &paramErrorReplies[f] }

// unknownParameterReply returns the reply to an unknown or unsupported parameter.
func unknownParameterReply() *gosmtp.SMTPError { return paramUnknown.reply() }
