package hopcheck

import (
	"strings"
	"testing"
	"time"
)

func TestFailuresAreBlamedOnTheReloadThatAlteredThem(t *testing.T) {
	const (
		base     = checking + oneHost + loggingIn
		ownLogin = "transports: [{name: smtp, smtp: {auth: [{hosts: [b.example], user: other, password_file: password, over: clear}, " +
			"{user: relay, password_file: password, over: clear}]}}]\n"
	)
	isDown := func(f *fixture) { f.reply("a.example GREETING", "554 5.7.1 Access denied") }
	isFirewalled := func(f *fixture) { f.reply("a.example DIAL", "hang") }
	requiresTLS := strings.Replace(base, "[a.example]", "[a.example], tls: require", 1)
	newPassword := func(f *fixture) { f.requirePassword("changed") }
	for name, c := range map[string]struct {
		prepare func(*fixture)
		next    string
		blamed  bool
	}{
		"mistyped password":         {func(f *fixture) { f.write("password", "sesam\n") }, base, true},
		"new user":                  {newPassword, strings.Replace(base, "user: relay", "user: realy", 1), true},
		"new greeting":              {isDown, strings.Replace(base, "{auth:", `{helo: '"x.example"', auth:`, 1), true},
		"firewalled new port":       {isFirewalled, strings.Replace(base, "[a.example]", `["a.example:26"]`, 1), true},
		"TLS that the host lacks":   {func(*fixture) {}, requiresTLS, true},
		"TLS during outage":         {isFirewalled, requiresTLS, false},
		"new timeout during outage": {isFirewalled, strings.Replace(base, "{auth:", "{timeouts: {connect: 5s}, auth:", 1), true},
		"unrelated setting":         {isDown, base + "limits: {message: 40MB}\n", false},
		"renamed router":            {isDown, strings.Replace(base, "name: out", "name: isp", 1), false},
		"new user during outage":    {isDown, strings.Replace(base, "user: relay", "user: other", 1), false},
		"login of the other host":   {newPassword, checking + twoHosts + ownLogin, false},
	} {
		withFixture(t, name, base, func(f *fixture) {
			before := f.Alterations() // no check has run yet
			c.prepare(f)
			f.configure(c.next)
			time.Sleep(90 * time.Second)
			name := "a.example:25"
			if strings.Contains(c.next, ":26") {
				name = "a.example:26"
			}
			got := f.Alterations().Since(before)
			if f.failures()[name].Hop == "" || (got.Failing[name] != 0) != c.blamed || got.Unchecked != 0 {
				f.t.Errorf("failures = %v, alterations = %+v; want a failure of %s, blamed: %t", f.failures(), got, name, c.blamed)
			}
		})
	}
}
