package policy

import "quorumta/mail"

// Decision is what a stage has decided, and by which rule; "" stands for none.
type Decision struct {
	Rule string
	Do   Verdict
	// Reply is what the client is told where the verdict refuses.
	Reply mail.Reply
	// Limited says that Rule is a rate, whose limit is reached.
	Limited bool
}
