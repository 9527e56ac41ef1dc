package rules

import (
	"strings"

	"quorumta/internal/policy"
	"quorumta/mail"
)

// Counted are the facts as mail is counted and remembered by: nobody has a fresh account by
// writing it otherwise. Addresses and logins are in small letters and without +detail, and of
// an IPv6 address there is its network of 64 bits.
func Counted(f *policy.Facts) *policy.Facts {
	x := *f
	if len(x.Logins) > 0 {
		x.Login = x.Logins[0]
	}
	x.Login = plainLogin(x.Login)
	x.Sender, x.Rcpt = plain(x.Sender), plain(x.Rcpt)
	if ip := x.ClientIP.Unmap(); ip.Is6() {
		if net, err := ip.WithZone("").Prefix(64); err == nil {
			x.ClientIP = net.Addr()
		}
	}
	return &x
}

func plain(a mail.Address) mail.Address {
	local, _, _ := strings.Cut(a.Local, "+")
	if local == "" { // +detail alone is a name too
		local = a.Local
	}
	return mail.Address{Local: strings.ToLower(local), Domain: mail.Fold(a.Domain)}
}

// plainLogin is a login, which may be an address.
func plainLogin(login string) string {
	at := strings.LastIndexByte(login, '@')
	if at < 0 {
		return plain(mail.Address{Local: login}).Local
	}
	a := plain(mail.Address{Local: login[:at], Domain: login[at+1:]})
	return a.Local + "@" + a.Domain
}
