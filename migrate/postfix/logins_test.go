package postfix

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestPlaintextLoginsFollowPostfix(t *testing.T) {
	for setting, want := range map[string]bool{
		"":                                   true,
		"smtpd_tls_auth_only = no":           true,
		"smtpd_tls_auth_only = yes":          false,
		"smtpd_tls_auth_only = yse":          false,
		"smtpd_tls_security_level = encrypt": false,
		"smtpd_tls_wrappermode = yes":        false,
		"smtpd_discard_ehlo_keywords = auth": false,
		"smtpd_sasl_security_options = noanonymous, noplaintext": false,
		"smtpd_sasl_exceptions_networks = 192.0.2.0/24":          false,
	} {
		main := filepath.Join(t.TempDir(), "main.cf")
		text := "smtpd_sasl_auth_enable = yes\nsmtpd_sasl_type = dovecot\nsmtpd_peername_lookup = no\n" + setting + "\n"
		if err := os.WriteFile(main, []byte(text), 0o644); err != nil {
			t.Fatal(err)
		}
		result, err := Convert(Source{Main: main, Hostname: "machine.example"})
		if err != nil {
			t.Fatal(err)
		}
		if got := result.Format("", ""); strings.Contains(got, "plaintext_logins: ") != want || !strings.Contains(got, "reverse_dns: false") {
			t.Errorf("%q gives\n%s", setting, got)
		}
	}
}
