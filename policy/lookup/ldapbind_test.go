package lookup

import (
	"context"
	"errors"
	"net"
	"testing"
	"time"

	"quorumta/internal/testenv"

	"github.com/go-ldap/ldap/v3"
)

// An empty password never succeeds, and an unavailable server is an error.
func TestOnlyTheCorrectPasswordBinds(t *testing.T) {
	d := open(t)
	c, err := ldap.DialURL(d.clear)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = c.Close() }()
	if err := c.Bind(admin, "sesame"); err != nil {
		t.Fatal(err)
	}
	change := ldap.NewModifyRequest("cn=ann,"+suffix, nil)
	change.Add("userPassword", []string{"päss wörd"})
	if err := c.Modify(change); err != nil {
		t.Fatal(err)
	}
	matches := func(o LDAPOptions, dn, password string) (bool, error) {
		ctx, cancel := context.WithTimeout(t.Context(), 3*time.Second)
		defer cancel()
		return source(t, o).CheckPassword(ctx, dn, password)
	}
	silence := d.options()
	silence.Servers = []string{
		"ldap://" + accept(t, func(c net.Conn) { _, _ = c.Read(make([]byte, 1)); time.Sleep(time.Millisecond) }), "ldap://" + silent(t), d.secure,
	}
	for name, o := range map[string]LDAPOptions{"one server": d.options(), "behind two that are broken": silence} {
		for _, x := range []struct {
			dn, password string
			want         bool
		}{
			{"cn=ann," + suffix, "päss wörd", true}, {"cn=ann," + suffix, "wrong", false}, {"cn=ann," + suffix, "", false},
			{"cn=star," + suffix, "x", false}, {"cn=nobody," + suffix, "x", false}, {"", "x", false}, {"", "", false},
		} {
			if got, err := matches(o, x.dn, x.password); got != x.want || err != nil {
				t.Errorf("%s: password check for %+v = %t, %v; want %t", name, x, got, err, x.want)
			}
		}
	}
	o := d.options()
	o.Attributes = []string{DNAttribute}
	if got, err := lookUp(t, source(t, o), "ann@corp.example"); err != nil || len(got) != 1 || got[0] != "cn=ann,"+suffix {
		t.Errorf("Lookup() of the DN = %q, %v; want ann's DN", got, err)
	}
	if got, err := matches(d.options(), "no name", "x"); err == nil || got {
		t.Errorf("password check with an invalid DN = %t, %v; want an error", got, err)
	}
	o.Servers = []string{"ldap://" + silent(t), "ldap://" + testenv.ReserveAddress(t).String()}
	if got, err := matches(o, "cn=ann,"+suffix, "päss wörd"); err == nil || got {
		t.Errorf("password check without a server = %t, %v; want an error", got, err)
	}
}

func TestDNTemplateEscapesKey(t *testing.T) {
	for _, x := range []struct {
		template, key, want string
		fails               bool
	}{
		{"uid=%u,ou=%d,dc=corp", "ann@corp.example", "uid=ann,ou=corp.example,dc=corp", false},
		{"uid=%u,dc=corp", "a,dc=x+y@z", `uid=a\,dc=x\+y,dc=corp`, false},
		{"uid=%u,ou=%d", "ann", "", false},
		{"uid=%x", "ann", "", true}, {"%u", "ann", "", true},
	} {
		if got, ok, err := ExpandDN(x.template, x.key); got != x.want || (err != nil) != x.fails || ok != (x.want != "") {
			t.Errorf("case %+v: expanded DN = %q, %t, %v; want %q", x, got, ok, err, x.want)
		}
	}
}

// A locked account or an expired password is a failed login, whichever code reports it. Other responses are
// errors.
func TestBlockedAccountsCannotLogIn(t *testing.T) {
	for _, x := range []struct {
		code  uint16
		text  string
		fails bool
	}{
		{ldap.LDAPResultInvalidCredentials, "80090308: LdapErr: DSID-0C09042F, comment: AcceptSecurityContext error, data 775, v2580", false},
		{ldap.LDAPResultUnwillingToPerform, "Account inactivated. Contact system administrator.", false},
		{ldap.LDAPResultConstraintViolation, "Exceed password retry limit. Please try later.", false},
		{ldap.LDAPResultUnwillingToPerform, "unauthenticated bind is not allowed", true},
		{ldap.LDAPResultBusy, "", true}, {ldap.LDAPResultUnavailable, "", true},
		{ldap.LDAPResultReferral, "", true}, {ldap.LDAPResultOther, "internal error", true},
	} {
		err := classifyBindError(t.Context(), "ldap://x", ldap.NewError(x.code, errors.New(x.text)))
		if (err != nil) != x.fails {
			t.Errorf("classifyBindError(%d %s) = %v, want an error to be %t", x.code, x.text, err, x.fails)
		}
	}
	policy := ldap.NewControlBeheraPasswordPolicy()
	if isAccountBlocked(nil) || isAccountBlocked([]ldap.Control{policy}) {
		t.Error("isAccountBlocked() = true without a policy error, want false")
	}
	policy.Error = 2
	if !isAccountBlocked([]ldap.Control{policy}) || !isAccountBlocked([]ldap.Control{&ldap.ControlVChuPasswordMustChange{MustChange: true}}) {
		t.Error("isAccountBlocked() = false for a required password change, want true")
	}
}
