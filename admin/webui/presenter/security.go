package presenter

import (
	"strings"

	"quorumta/admin/api"
)

// verifications describes how a server's certificate was verified, by the last word of an attempt's TLS.
var verifications = map[string]string{"verified": "certificate verified", "dane": "verified with DANE", "unverified": "certificate not verified"}

// securityByRecipient describes the TLS and the DKIM signatures of each delivery in a history.
func securityByRecipient(history []api.Event) map[string][]Line {
	all := map[string][]Line{}
	for i := range history {
		if e := &history[i]; e.Event == "delivered" && e.AttemptDetails != nil {
			var lines []Line
			if l := describeTLS(e.AttemptDetails); l != nil {
				lines = append(lines, l)
			}
			all[e.Recipient] = append(lines, describeDKIM(e.DKIM)...)
		}
	}
	return all
}

// describeTLS describes the encryption of a delivery. It returns nil if the transport made no SMTP or LMTP
// connection over the network.
func describeTLS(a *api.AttemptDetails) Line {
	last := strings.LastIndexByte(a.TLS, ' ')
	switch how := verifications[a.TLS[last+1:]]; {
	case how != "" && last > 0:
		return NewLine(Untrusted(a.TLS[:last]), ", ", how)
	case a.TLS != "":
		return NewLine(Untrusted(a.TLS))
	case a.IP != "":
		return NewLine("Sent without TLS")
	}
	return nil
}

// describeDKIM returns a line for each signature in the value of AttemptDetails.DKIM, and none if the
// signatures were not recorded.
func describeDKIM(keys string) (lines []Line) {
	if keys == api.Unsigned {
		return []Line{NewLine("No DKIM signature added")}
	}
	for name := range strings.FieldsSeq(keys) {
		selector, domain, _ := strings.Cut(name, "._domainkey.")
		lines = append(lines, NewLine("DKIM signature of ", Untrusted(domain), ", selector ", Untrusted(selector)))
	}
	return lines
}
