package config

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"quorumta/config/strict"
)

// TestSMTPTransportsAndPoolsAreValidated adds a transport or pool to the example and expects one error or
// none.
func TestSMTPTransportsAndPoolsAreValidated(t *testing.T) {
	dir := t.TempDir()
	file := func(name string, mode os.FileMode) string {
		path := filepath.Join(dir, name)
		if err := os.WriteFile(path, []byte("geheim\n"), mode); err != nil {
			t.Fatal(err)
		}
		return path
	}
	good, open := file("good", 0o600), file("open", 0o644)
	oauth := func(keys string) string {
		return `{auth: {user: me, oauth: {` + strings.NewReplacer("GOOD", good, "OPEN", open).Replace(keys) + `}}}`
	}
	for name, c := range map[string]struct{ smtp, pools, want string }{
		"microsoft":             {smtp: oauth(`provider: microsoft, tenant: t, client_id: c, key_file: GOOD, cert_file: OPEN`)},
		"google":                {smtp: oauth(`provider: google, key_file: GOOD`)},
		"refresh token":         {smtp: oauth(`url: "https://a.example/token", client_id: c, refresh_token_file: GOOD`)},
		"no token server":       {smtp: oauth(`client_id: c, client_secret_file: GOOD`), want: `"oauth" requires "provider" or "url"`},
		"token server in clear": {smtp: oauth(`url: "http://a.example/", client_id: c, client_secret_file: GOOD`), want: `not a valid HTTPS URL`},
		"no tenant":             {smtp: oauth(`provider: microsoft, client_id: c, client_secret_file: GOOD`), want: `"tenant" is missing`},
		"no client":             {smtp: oauth(`provider: google, refresh_token_file: GOOD`), want: `client_id is missing`},
		"no client secret":      {smtp: oauth(`provider: microsoft, tenant: t, client_id: c`), want: `"oauth" requires client_secret_file`},
		"open client secret":    {smtp: oauth(`provider: microsoft, tenant: t, client_id: c, client_secret_file: OPEN`), want: `is accessible to other users`},
		"key alone":             {smtp: oauth(`provider: microsoft, tenant: t, client_id: c, key_file: GOOD`), want: `cert_file is missing`},
		"a token for anybody": {
			smtp: `{auth: {user: "${sender.address}", oauth: {provider: google, key_file: ` + good + `}}}`, want: `"user" cannot contain expressions`,
		},
		"a token as a password": {
			smtp: `{auth: {user: me, mechanisms: [PLAIN], oauth: {provider: google, key_file: ` + good + `}}}`, want: `PLAIN cannot be used with OAuth tokens`,
		},

		"nothing":         {smtp: `{}`},
		"one login":       {smtp: `{auth: {user: me, password_file: ` + good + `, mechanisms: [PLAIN, SCRAM-SHA-256-PLUS], over: tls}}`},
		"by sender":       {smtp: `{auth: [{if: 'sender.domain == "a.example"', user: me, password_file: ` + good + `}, {user: x, token_file: ` + good + `}]}`},
		"by texts":        {smtp: `{auth: {user: "${vars.user}", password: "${vars.user}x"}}`},
		"certificate":     {smtp: `{auth: {mechanisms: [EXTERNAL]}, tls: {cert: ` + open + `, key: ` + good + `, ca: ` + open + `}}`},
		"everything else": {smtp: `{helo: '"out." + sender.domain', source: '"192.0.2.1"', ip: prefer4, connection_max_messages: 5, max_rcpt: 9, multi_domain: false, keepalive: false, timeouts: {connect: 5s, dot: 20m}}`},
		"tls":             {smtp: `{tls: {min: "1.2", ciphers: [TLS_ECDHE_ECDSA_WITH_AES_256_GCM_SHA384]}}`},
		"proxies": {
			smtp: `{socks: [{address: "10.0.0.1:1080", weight: 2, user: u, password_file: ` + good + `}], proxy: {version: 2, server: "10.0.0.1:25"}}`,
		},
		"pool": {smtp: `{pool: '"bulk"'}`, pools: `[{name: bulk, addresses: [{name: a, source: [192.0.2.1, "2001:db8::1"], helo: a.example, weight: 2, nodes: [n1]}]}]`},

		"others may read it": {
			smtp: `{auth: {user: me, password_file: ` + open + `}}`, want: `is accessible to other users (mode 644); restrict it with chmod 600`,
		},
		"key to all":       {smtp: `{tls: {cert: ` + open + `, key: ` + open + `}}`, want: `is accessible to other users`},
		"no file":          {smtp: `{auth: {user: me, token_file: none}}`, want: `cannot read`},
		"no secret":        {smtp: `{auth: {user: me}}`, want: `this auth entry has no password or token`},
		"two secrets":      {smtp: `{auth: {user: me, token_file: ` + good + `, password_file: ` + good + `}}`, want: `more than one password or token`},
		"three secrets":    {smtp: `{auth: {user: me, password: x, password_file: ` + good + `}}`, want: `more than one password or token`},
		"a wrong template": {smtp: `{auth: {user: "${var.user}", password: x}}`, want: `var is not expected here`},
		"nobody":           {smtp: `{auth: {password_file: ` + good + `}}`, want: `"user" is missing`},
		"mechanism": {
			smtp: `{auth: {user: me, password_file: ` + good + `, mechanisms: [SCRAM-SHA256]}}`,
			want: `"SCRAM-SHA256" is not a valid value for "mechanisms"; did you mean SCRAM-SHA-256?`,
		},
		"over":               {smtp: `{auth: {user: me, password_file: ` + good + `, over: all}}`, want: `"all" is not a valid value`},
		"condition":          {smtp: `{auth: {if: sendr == "x", user: me, password_file: ` + good + `}}`, want: `sendr`},
		"expression":         {smtp: `{helo: out.example}`, want: `out.example`},
		"misspelt":           {smtp: `{hello: x}`, want: `unknown key "hello"; did you mean helo?`},
		"ip":                 {smtp: `{ip: "5"}`, want: `"5" is not a valid value`},
		"source and pool":    {smtp: `{source: '"192.0.2.1"', pool: '"x"'}`, want: `cannot both be set`},
		"half a certificate": {smtp: `{tls: {cert: ` + open + `}}`, want: `requires both "cert" and "key"`},
		"min":                {smtp: `{tls: {min: "1.1"}}`, want: `"1.1" is not a valid value`},
		"suite": {
			smtp: `{tls: {ciphers: [TLS_ECDHE_ECDSA_WITH_AES_256_GCM_SHA348]}}`, want: `did you mean TLS_ECDHE_ECDSA_WITH_AES_256_GCM_SHA384?`,
		},
		"suite of 1.3":      {smtp: `{tls: {ciphers: [TLS_AES_128_GCM_SHA256]}}`, want: `is not a valid value`},
		"suites with 1.3":   {smtp: `{tls: {min: "1.3", ciphers: [TLS_ECDHE_ECDSA_WITH_AES_256_GCM_SHA384]}}`, want: `cannot be configured`},
		"socks":             {smtp: `{socks: [{address: "proxy:1080"}]}`, want: `is not a valid IP address and port`},
		"socks, half":       {smtp: `{socks: [{address: "10.0.0.1:1080", user: u}]}`, want: `requires both "user" and "password_file"`},
		"proxy":             {smtp: `{proxy: {version: 3}}`, want: `version must be 1 or 2`},
		"proxy, no version": {smtp: `{proxy: {server: "10.0.0.1:25"}}`, want: `version is missing`},
		"fewer than one":    {smtp: `{max_rcpt: -1}`, want: `max_rcpt must be at least 1`},
		"pool, empty":       {smtp: `{}`, pools: `[{name: bulk}]`, want: `the pool has no addresses`},
		"pool, no name":     {smtp: `{}`, pools: `[{addresses: [{name: a, source: [192.0.2.1]}]}]`, want: `"name" is missing`},
		"pool, twice": {
			smtp: `{}`, pools: `[{name: b, addresses: [{name: a, source: [192.0.2.1]}, {name: a, source: [192.0.2.2]}]}]`,
			want: `the name a is used more than once`,
		},
		"pool, source": {smtp: `{}`, pools: `[{name: b, addresses: [{name: a, source: [192.0.2]}]}]`, want: `"192.0.2" is not a valid IP address`},
		"pool, family": {
			smtp: `{}`, pools: `[{name: b, addresses: [{name: a, source: [192.0.2.1, 192.0.2.2]}]}]`, want: `only one IPv4 and one IPv6 address`,
		},
		"pool, node": {smtp: `{}`, pools: `[{name: b, addresses: [{name: a, source: [192.0.2.1], nodes: ["n 1"]}]}]`, want: `is not a valid node name`},
	} {
		t.Run(name, func(t *testing.T) {
			text := strings.Replace(example, "transports:\n", "transports:\n  - {name: partner, smtp: "+c.smtp+"}\n", 1)
			if c.pools != "" {
				text = "pools: " + c.pools + "\n" + text
			}
			f, err := Load(writeConfig(t, text), "")
			if c.want == "" {
				if err != nil {
					t.Fatal(err)
				}
				if s := f.Transports[0].SMTP; len(s.Auth) > 0 && s.Auth[0].PasswordFile != "" && s.Auth[0].PasswordFile != good {
					t.Errorf("Auth = %+v, want the configured password file", s.Auth)
				}
				return
			}
			errs, ok := err.(strict.ConfigErrors)
			if !ok || len(errs) != 1 || !strings.Contains(err.Error(), c.want) || strings.Contains(err.Error(), "geheim") {
				t.Errorf("got\n%v\nwant\n%s", err, c.want)
			}
		})
	}
	text := strings.Replace(example, "transports:\n", "transports:\n  - {name: smtp, smtp: {ip: prefer4}}\n", 1)
	if _, err := Load(writeConfig(t, text), ""); err != nil {
		t.Errorf("Load() with settings for the default transport = %v, want nil", err)
	}
}
