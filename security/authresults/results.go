package authresults

// Result names (RFC 8601, section 2.7), except those that only SPF uses. Each method uses a subset.
const (
	None      = "none"
	Pass      = "pass"
	Fail      = "fail"
	Policy    = "policy"
	TempError = "temperror"
	PermError = "permerror"
)

// SPF is the result of the SPF check.
type SPF struct {
	// Result is "pass", "fail", "softfail", "neutral", "none", "temperror" or "permerror".
	Result string
	// Domain is the domain checked: the sender's, or the HELO name if Helo is set.
	Domain string
	// Helo is set if the sender is null and the HELO name was checked instead.
	Helo bool
	// Sender is the address checked, or "" if Helo is set.
	Sender string
	// Reason is a human-readable cause. It may quote untrusted input.
	Reason string
	// Explanation is the domain's explanation for a fail: one untrusted line of ASCII, or "".
	Explanation string
}

// Signature is the result of verifying one DKIM signature.
type Signature struct {
	// Result is "pass", "fail", "neutral", "policy", "temperror" or "permerror".
	Result string
	// Domain and Selector are d= and s= in lowercase. They are certain to be valid names only if Result is
	// "pass".
	Domain, Selector string
	// Algorithm is a=. Start holds the first characters of b=, which distinguish signatures of the same domain
	// (RFC 6008).
	Algorithm, Start string
	// Reason explains why the signature did not pass.
	Reason string
}

// DMARC is the result of the DMARC check.
type DMARC struct {
	// Result is "pass", "fail", "none" (no policy), "temperror" or "permerror". It is "permerror" if From is
	// missing, repeated or has no address, unless one of its domains fails. A From header with an unparsable
	// domain yields "fail".
	Result string
	// Policy is the domain's policy for failing mail: "none", "quarantine" or "reject", or "" if it publishes
	// none.
	Policy string
	// Domain is the From domain in ASCII, or "". If there are several, it is the one with the worst result.
	Domain string
	// Reason explains why the message did not pass.
	Reason string
}

// ARC is the result of validating the message's ARC chain.
type ARC struct {
	// Result is "pass", "fail", "none" or "temperror".
	Result string
	// Domain is the last sealer, on whom a pass depends.
	Domain string
	// Reason explains why the chain did not pass.
	Reason string
}

// Results holds all authentication results for a message.
type Results struct {
	// Hostname is the authserv-id under which the results are reported.
	Hostname string
	SPF      SPF
	DKIM     []Signature
	DMARC    DMARC
	ARC      ARC
}
