package exim

import "testing"

func TestPlaintextLoginsFollowExim(t *testing.T) {
	const plain = inLogin + " public_name = PLAIN\n"
	for text, want := range map[string]string{
		plain: "everyone",
		"auth_advertise_hosts = 10.0.0.0/8\n" + plain:                    "auth_hosts",
		"auth_advertise_hosts = !10.0.0.0/8 : *\n" + plain:               "",
		"auth_advertise_hosts =\n" + plain:                               "",
		"auth_advertise_hosts = ${if def:tls_in_cipher {*}{}}\n" + plain: "",
		"acl_smtp_auth = accept encrypted = *\n" + plain:                 "",
		plain + " server_advertise_condition = ${if def:tls_in_cipher}":  "",
		inLogin + " public_name = CRAM-MD5":                              "",
	} {
		r := convertFiles(t, "", map[string]string{"exim.conf": text})
		if got, _ := r.Listeners[0].Get("plaintext_logins").(string); got != want {
			t.Errorf("plaintext_logins = %q, want %q for\n%s", got, want, text)
		}
	}
}
