package api

// DomainRequest asks for the check of a domain's DNS records. The check may take a minute.
type DomainRequest struct {
	Domain string `json:"domain"`
}

// DomainReport is the result of comparing a domain's DNS records with the way in which the nodes send and receive
// its mail.
type DomainReport struct {
	// Domain is in ASCII.
	Domain string `json:"domain"`
	// Nodes lists the nodes that the findings cover.
	Nodes []string `json:"nodes"`
	// Errors, Warnings and Unknown count the findings with these results.
	Errors   int `json:"errors"`
	Warnings int `json:"warnings"`
	Unknown  int `json:"unknown"`
	// Incomplete is set if a finding is Temporary.
	Incomplete bool            `json:"incomplete"`
	Findings   []DomainFinding `json:"findings"`
}

// DomainResult is the result of one check.
type DomainResult string

// The results. With an error, receivers may reject our mail, or senders may be unable to deliver theirs.
const (
	DomainOK      DomainResult = "ok"
	DomainWarning DomainResult = "warning"
	DomainError   DomainResult = "error"
	DomainUnknown DomainResult = "unknown"
)

// DomainFinding is one result in a DomainReport. Its texts contain untrusted input from DNS.
type DomainFinding struct {
	// Check is setup, spf, ptr, ehlo, dkim, dmarc, mx, mta-sts or tlsa.
	Check  string       `json:"check"`
	Result DomainResult `json:"result"`
	// Temporary is set if the result is unknown because a node or a server did not respond.
	Temporary bool   `json:"temporary,omitempty"`
	Text      string `json:"text"`
	// Nodes lists the nodes that the finding is about, if it is not about all mail.
	Nodes  []string `json:"nodes,omitempty"`
	Advice string   `json:"advice,omitempty"`
	// Remove and Add are the changes to DNS that correct the problem, to be made together.
	Remove []DNSRecord `json:"remove,omitempty"`
	Add    []DNSRecord `json:"add,omitempty"`
	// Policy is the MTA-STS policy file to serve before the records are changed.
	Policy string `json:"policy,omitempty"`
}

// DNSRecord is a DNS record.
type DNSRecord struct {
	Name string `json:"name"`
	Type string `json:"type"`
	// Value is the record's data. That of a TXT record is neither quoted nor split.
	Value string `json:"value"`
	// Line is the record as a line of a zone file.
	Line string `json:"line"`
}
