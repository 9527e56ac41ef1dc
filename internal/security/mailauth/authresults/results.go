package authresults

// The results that a method can have (RFC 8601, section 2.7); each has only some of them.
const (
	None      = "none"
	Pass      = "pass"
	Fail      = "fail"
	SoftFail  = "softfail"
	Neutral   = "neutral"
	Policy    = "policy"
	TempError = "temperror"
	PermError = "permerror"
)

// SPF is what the sender's domain says of the client.
type SPF struct {
	// Result is "pass", "fail", "softfail", "neutral", "none", "temperror" or "permerror".
	Result string
	// Domain is whose word it is: the sender's domain, or the client's name where Helo.
	Domain string
	// Helo: the sender is null, and the client's own name was looked at.
	Helo bool
	// Sender is the address that was looked at, "" where Helo.
	Sender string
	// Reason says for people what it is by. It may quote what strangers wrote.
	Reason string
	// Explanation is what the domain has the client told where it fails: a line of ASCII
	// that a stranger wrote, or "".
	Explanation string
}

// Signature is one of DKIM.
type Signature struct {
	// Result is "pass", "fail", "neutral", "policy", "temperror" or "permerror".
	Result string
	// Domain and Selector say where its key is (d=, s=), in lower case. They are names
	// where Result is "pass"; else they may be anything.
	Domain, Selector string
	// Algorithm is a=, and Start the first characters of the signature, which tell it
	// from others of the same domain (RFC 6008).
	Algorithm, Start string
	// Reason says for people why it does not hold.
	Reason string
}

// DMARC is what the author's domain says.
type DMARC struct {
	// Result is "pass", "fail", "none" (the domain says nothing), "temperror", or
	// "permerror": From is missing, stands there twice, or has no address, and no domain
	// in it says that the message is forged. One with a domain that cannot be read fails.
	Result string
	// Policy is what the domain wants done with what fails: "none", "quarantine" or
	// "reject"; "" where it says nothing.
	Policy string
	// Domain is the author's, in ASCII; "" where there is none. Of several it is the one
	// that speaks worst of the message.
	Domain string
	// Reason says for people why it does not pass.
	Reason string
}

// ARC is the state of the chain that a message came with.
type ARC struct {
	// Result is "pass", "fail", "none" or "temperror".
	Result string
	// Domain is who has added to it last: whom to trust where it passes.
	Domain string
	// Reason says for people why it does not hold.
	Reason string
}

// Results are all that was found of a message.
type Results struct {
	// Hostname is in whose name they are written.
	Hostname string
	SPF      SPF
	DKIM     []Signature
	DMARC    DMARC
	ARC      ARC
}
