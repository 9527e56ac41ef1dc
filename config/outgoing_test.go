package config

import (
	"strings"
	"testing"
)

const signing = `dkim:
  - {name: rsa, if: 'message.report || client.ip in nets.trusted', domain: from.domain, selector: '"s2026"', identity: '"@" + from.domain', key: '"keys/" + from.domain + ".pem"', optional: true, headers: [Sender, Comments], oversign: [From, To], canon: relaxed/simple, expire: 14d}
  - {name: ed25519, selector: '"e2026"', key: '"e.pem"'}
arc:
  - {name: forwarded, if: '!(from.domain in lists.ours)', domain: '"corp.example"', selector: '"arc"', key: '"arc.pem"', server: mx.corp.example, trust: [filter.corp.example], headers: [From, DKIM-Signatures]}
srs: {if: '!(sender.domain in lists.ours)', domain: srs.example.com, secret: srs.secret, hash: sha1, length: 4, max_age: 21d, separator: "="}
batv: {if: sender.domain in lists.ours, keys: {1: batv.1, 2: batv.2}, key: 2, max_age: 7d, check: rcpt.domain in lists.ours}
`

func TestInvalidSigningSettingsAreRejected(t *testing.T) {
	f, err := Load(writeConfig(t, example+signing), "")
	if err != nil {
		t.Fatal(err)
	}
	if len(f.DKIM) != 2 || !f.DKIM[0].Optional || f.DKIM[0].Headers[1] != "Comments" {
		t.Errorf("DKIM = %+v, want the 2 configured signatures", f.DKIM)
	}
	for _, c := range []struct{ name, old, new, want string }{
		{"no selector", `selector: '"e2026"', `, ``, `"selector" is missing; set it to an expression`},
		{"no key", `, key: '"e.pem"'`, ``, `"key" is missing`},
		{"bare text", `'"e2026"'`, `e2026`, `:31: unknown name e2026`},
		{"recipient", `'"e.pem"'`, `rcpt.domain`, `rcpt.domain is not available here; you can use only client, sender, message, from, nets and lists`},
		{"not a text", `domain: from.domain`, `domain: message.size`, `the expression returns an integer, but a string is required`},
		{"not a bool", `message.report || client.ip in nets.trusted`, `from.domain`, `a boolean is required`},
		{"canon", `relaxed/simple`, `relaxed`, `"relaxed" is not a valid value`},
		{"trace field", `Comments`, `Received`, `Received cannot be signed`},
		{"field name", `Comments`, `"Comments:"`, `is not a valid header name`},
		{"twice", `name: ed25519`, `name: rsa`, `the name rsa is used more than once`},
		{"seal without a domain", `domain: '"corp.example"', `, ``, `"domain" is missing`},
		{"seal's server", `server: mx.corp.example`, `server: "mx; arc=pass"`, `is not a valid server name`},
		{"seal's field", `DKIM-Signatures`, `ARC-Seal`, `ARC-Seal cannot be signed`},
		{"no domain", `domain: srs.example.com, `, ``, `srs.domain is missing`},
		{"no secret", `secret: srs.secret, `, ``, `srs.secret is missing`},
		{"hash", `sha1`, `md5`, `"md5" is not a valid value`},
		{"short hash", `length: 4`, `length: 3`, `srs.length must be between 4 and 20`},
		{"age", `max_age: 21d`, `max_age: 1h`, `srs.max_age must be between 1d and 500d`},
		{"separator", `separator: "="`, `separator: "/"`, `"/" is not a valid value`},
		{"key number", `2: batv.2`, `12: batv.2`, `"12" is not a valid BATV key entry`},
		{"no such key", `key: 2,`, `key: 3,`, `batv.key does not refer to an entry in batv.keys`},
		{"tag's age", `max_age: 7d`, `max_age: 1000d`, `batv.max_age must be between`},
		{"condition of a tag", `if: sender.domain in lists.ours, keys`, `if: rcpt.domain in lists.ours, keys`, `rcpt.domain is not available here`},
		{"author at RCPT", "retry:\n  - {name: default,", "retry:\n  - {name: default, if: 'from.domain == \"x\"',", `from.domain is not available here`},
	} {
		t.Run(c.name, func(t *testing.T) {
			text := example + signing
			if !strings.Contains(text, c.old) {
				t.Fatalf("the example has no %q", c.old)
			}
			_, err := Load(writeConfig(t, strings.Replace(text, c.old, c.new, 1)), "")
			if err == nil || !strings.Contains(err.Error(), c.want) {
				t.Errorf("got\n%v\nwant\n%s", err, c.want)
			}
		})
	}
}
