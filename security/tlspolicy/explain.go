package tlspolicy

import (
	"context"
	"fmt"
	"strings"
	"time"
)

// Reason describes the TLS requirements for a host and where they come from.
type Reason struct {
	// Level is plain, opportunistic, encrypted, verified or dane. It is "" if the host is refused, and Refused
	// then says why.
	Level   string `json:"needs,omitempty"`
	Refused string `json:"refused,omitempty"`
	// Sources has one line for each source of requirements.
	Sources []string `json:"why"`
}

// levelNames holds the values of Reason.Level.
var levelNames = map[level]string{
	plain: "plain", opportunistic: "opportunistic", encrypted: "encrypted", verified: "verified", authenticated: "dane",
}

// Explain describes the decision of Host without counting it in TLS reports. It may look up TLSA records.
func (p *Policy) Explain(ctx context.Context, host string, port uint16) Reason {
	uncounted := *p
	if p.checker != nil {
		c := *p.checker
		c.RecordSession = nil
		uncounted.checker = &c
	}
	out := Reason{Sources: []string{"tls: " + string(p.Mode)}}
	rule, rejection := uncounted.RuleFor(ctx, host, port)
	switch {
	case rejection != nil:
		out.Refused = rejection.Text
		out.Sources = append(out.Sources, uncounted.explainDANE(nil))
	default:
		out.Level = levelNames[rule.level]
		out.Sources = append(out.Sources, uncounted.explainDANE(&rule.dane))
	}
	out.Sources = append(out.Sources, uncounted.explainSTS(host))
	switch p.Sender {
	case RequireTLS:
		out.Sources = append(out.Sources, "the sender requires REQUIRETLS")
	case TLSOptional:
		out.Sources = append(out.Sources, "the header \"TLS-Required: No\" overrides the domain's TLS policy")
	}
	return out
}

// explainDANE describes the DANE outcome. found is nil if the host was refused.
func (p *Policy) explainDANE(found *DANEPolicy) string {
	text := "DANE: " + string(p.DANE)
	switch {
	case p.DANE == "", p.DANE == DANEOff:
		return "DANE: off"
	case !p.Secure:
		return text + ", skipped: the host names are not secured by DNSSEC"
	case found != nil && found.Reason != "":
		text += ", " + found.Reason
	}
	return text
}

// explainSTS describes the domain's MTA-STS policy and whether it allows host.
func (p *Policy) explainSTS(host string) string {
	if !p.STS || p.Domain == "" {
		return "MTA-STS: off"
	}
	text := "MTA-STS: " + p.Domain + " has no policy"
	if p.sts != nil {
		allows := "allows"
		if !p.sts.Allows(host) {
			allows = "does not allow"
		}
		text = fmt.Sprintf("MTA-STS: %s has a policy in mode %s, fetched %s ago, for %s, which %s the host",
			p.Domain, p.sts.Mode, p.stsAge(), strings.Join(p.sts.MX, " "), allows)
	} else if !p.fetchedAt.IsZero() {
		text = fmt.Sprintf("MTA-STS: %s has a policy in mode none, fetched %s ago", p.Domain, p.stsAge())
	}
	if p.stsErr != nil {
		text += " (" + p.stsErr.Error() + ")"
	}
	return text
}

// stsAge returns the time since the MTA-STS policy was fetched, in whole seconds.
func (p *Policy) stsAge() time.Duration {
	return p.checker.now().Sub(p.fetchedAt).Truncate(time.Second)
}
