package tlsrpt

// Result is the result type of a failed session (RFC 8460, section 4.3).
type Result string

// Result types.
const (
	// Negotiation failures (section 4.3.1).
	StartTLSNotSupported    Result = "starttls-not-supported"
	CertificateHostMismatch Result = "certificate-host-mismatch"
	CertificateExpired      Result = "certificate-expired"
	CertificateNotTrusted   Result = "certificate-not-trusted"
	ValidationFailure       Result = "validation-failure"
	// Policy failures (sections 4.3.2.1 and 4.3.2.2).
	TLSAInvalid         Result = "tlsa-invalid"
	DNSSECInvalid       Result = "dnssec-invalid"
	DANERequired        Result = "dane-required"
	STSPolicyFetchError Result = "sts-policy-fetch-error"
	STSPolicyInvalid    Result = "sts-policy-invalid"
	STSWebPKIInvalid    Result = "sts-webpki-invalid"
)

// PolicyType is the kind of a policy.
type PolicyType string

// Policy types (RFC 8460, section 4.4).
const (
	TLSA     PolicyType = "tlsa"
	STS      PolicyType = "sts"
	NoPolicy PolicyType = "no-policy-found"
)

// Policy describes, in report format, the policy that applied to a session.
type Policy struct {
	Type PolicyType `json:"policy-type"`
	// Strings are the lines of the policy file, or the TLSA records.
	Strings []string `json:"policy-string,omitempty"`
	// Domain is the mail domain, or the TLSA base domain.
	Domain string `json:"policy-domain"`
	// MX are the patterns of an MTA-STS policy.
	MX []string `json:"mx-host,omitempty"`
}

// Failure describes how a session failed.
type Failure struct {
	Result      Result `json:"result-type"`
	SendingIP   string `json:"sending-mta-ip,omitempty"`
	MXHost      string `json:"receiving-mx-hostname,omitempty"`
	ReceivingIP string `json:"receiving-ip,omitempty"`
	// Reason is a short free-form explanation.
	Reason string `json:"failure-reason-code,omitempty"`
}

// Session is the outcome of one session, or of an attempt that the policy forbade.
type Session struct {
	// Domain is the mail domain that receives the report.
	Domain string
	Policy Policy
	// Failed is nil if the session satisfied the policy.
	Failed *Failure
}

// PolicyCounts holds the session counts for one policy.
type PolicyCounts struct {
	Policy   Policy         `json:"policy"`
	Summary  Summary        `json:"summary"`
	Failures []FailureCount `json:"failure-details,omitempty"`
}

// Summary counts sessions.
type Summary struct {
	Successful int64 `json:"total-successful-session-count"`
	Failed     int64 `json:"total-failure-session-count"`
}

// FailureCount counts the sessions with the same Failure.
type FailureCount struct {
	Failure
	Sessions int64 `json:"failed-session-count"`
}
