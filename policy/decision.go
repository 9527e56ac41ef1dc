package policy

import (
	"time"

	"quorumta/mail"
)

// Decision is the verdict of a policy stage and the rule that gave it. Either may be "".
type Decision struct {
	Rule    string
	Verdict Verdict
	// Reply is sent to the client if the verdict rejects or defers.
	Reply mail.Reply
	// RateLimited reports that Rule is a rate limit that has been reached.
	RateLimited bool
	// RetryAt is when that limit will admit the mail, or zero if that is unknown.
	RetryAt time.Time
}

// HoldDeniesRelayNote follows the name of a holding rule in Decision.Rule if the mail is refused because no rule accepts it.
const HoldDeniesRelayNote = "(a hold does not permit relaying)"
