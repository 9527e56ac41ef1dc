package rules

import (
	"strings"

	"quorumta/mail"
	"quorumta/policy"
)

// normalizeForCounting returns a copy of input normalized for rate limits and greylisting, so that a different spelling
// does not get a fresh count. Addresses and logins are lowercased and lose their +detail, and an IPv6 address becomes
// its /64.
func normalizeForCounting(input *policy.Input) *policy.Input {
	x := *input
	if len(x.Logins) > 0 {
		x.Login = x.Logins[0]
	}
	x.Login = normalizeLogin(x.Login)
	x.Sender = normalizeAddress(x.Sender)
	x.Rcpt = normalizeAddress(x.Rcpt)
	if ip := x.ClientIP.Unmap(); ip.Is6() {
		if net, err := ip.WithZone("").Prefix(64); err == nil {
			x.ClientIP = net.Addr()
		}
	}
	return &x
}

// normalizeAddress lowercases a and removes its +detail.
func normalizeAddress(a mail.Address) mail.Address {
	local, _, _ := strings.Cut(a.Local, "+")
	if local == "" { // a local part that starts with + is kept
		local = a.Local
	}
	return mail.Address{Local: strings.ToLower(local), Domain: mail.Fold(a.Domain)}
}

// normalizeLogin is normalizeAddress for a login, which may lack a domain.
func normalizeLogin(login string) string {
	local, domain, ok := strings.CutLast(login, "@")
	if !ok {
		return normalizeAddress(mail.Address{Local: login}).Local
	}
	a := normalizeAddress(mail.Address{Local: local, Domain: domain})
	return a.Local + "@" + a.Domain
}
