package config

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"quorumta/config/strict"
)

// TestInvalidRoutersAreRejected adds a router to the example and expects exactly one error.
func TestInvalidRoutersAreRejected(t *testing.T) {
	for router, want := range map[string]string{
		`{name: r}`: `a router requires exactly one of "hosts", "mx", "upstreams", "accept", "redirect" and "copy"`,
		`{name: r, mx: {}, copy: '"a@b.example"'}`:                  `a router requires exactly one of "hosts"`,
		`{name: r, mx: {mx_domains: [our]}}`:                        `unknown list our; use a name defined under lists`,
		`{name: r, mx: {mx_fail_domains: [our]}}`:                   `unknown list our`,
		`{name: r, mx: {fail_defer_domains: [ours, our]}}`:          `unknown list our`,
		`{name: r, mx: {check_srv: _smtp}}`:                         `"_smtp" is not a valid SRV service name`,
		`{name: r, mx: {srv: smtp}}`:                                `unknown key "srv"`,
		`{name: r, mx: {}, ignore_target_hosts: [trust]}`:           `unknown net trust`,
		`{name: r, mx: {}, self: send}`:                             `"send" is not a valid value for "self"; expected one of: fail, defer, pass, decline`,
		`{name: r, mx: {}, host_find_failed: freeze}`:               `"freeze" is not a valid value`,
		`{name: r, accept: nowhere, self: fail}`:                    `this router has host lookup settings, but no "hosts"`,
		`{name: r, hosts: ["a.example : b.example::587"]}`:          `separate hosts with commas instead of colons, as in ["a.example", "b.example:587"]`,
		`{name: r, hosts: ["a.example:smtp"]}`:                      `the port must be between`,
		`{name: r, hosts: [a], tls: “verify”}`:                      `replace the typographic quotes`,
		`{name: r, mx: {}, “if”: x}`:                                `unknown key "“if”"; replace the typographic quotes`,
		`{name: r, hosts: – a}`:                                     `replace the typographic dash`,
		`{name: r, hosts: [a/mx/mx]}`:                               `"a/mx/mx" is not a valid host`,
		`{name: r, hosts: ["${lookups.none.find(rcpt)}"]}`:          `unknown name lookups.none`,
		`{name: r, hosts: [a], fallback: ["${rcpt.domain"]}`:        `has no closing }`,
		`{name: r, redirect: {}}`:                                   `"redirect" requires exactly one of "files", "lookups" and "data"`,
		`{name: r, redirect: {files: [none]}}`:                      `cannot read `,
		`{name: r, redirect: {data: info}}`:                         `a string constant needs its own quotes`,
		`{name: r, redirect: {data: '"x"', key: rcpt.local}}`:       `"key" cannot be combined with "data"`,
		`{name: r, redirect: {data: '"x"', qualify_domain: "a b"}}`: `"a b" is not a valid domain`,
		`{name: r, redirect: {data: '"x"', pipe_transport: pipe}}`:  `unknown transport pipe`,
		`{name: r, redirect: {data: '"x"', file_transport: boxes}}`: `transport boxes requires next-hop hosts`,
		`{name: r, mx: {}, address_data: 'header["x"]'}`:            `header is not available here`,
		`{name: r, mx: {}, if: has(header.x)}`:                      `write "x" in header`,
		`{name: r, copy: journal}`:                                  `unknown name journal`,
		`{name: r, mx: {}, errors_to: owner}`:                       `unknown name owner`,
		`{name: r, mx: {}, headers_add: ['"X: 1"', x]}`:             `unknown name x`,
		`{name: r, mx: {}, headers_remove: ["X:"]}`:                 `"X:" is not a valid header name`,
		`{name: r, mx: {}, address_data: rcpt.size}`:                `unknown name rcpt.size`,
		`{name: r, mx: {}, suffix: ["*+"]}`:                         `"*+" is not a valid suffix`,
		`{name: r, mx: {}, prefix: ["*"]}`:                          `"*" is not a valid prefix`,
		`{name: r, mx: {}, suffix_optional: true}`:                  `"suffix_optional" requires "suffix"`,
		`{name: r, mx: {}, pass_router: r}`:                         `no later router is named r`,
		`{name: r, mx: {}, redirect_router: none}`:                  `unknown router none`,
		`{name: r, hosts: [a], ways_out: [{hosts: [b]}]}`:           `a router requires exactly one of "hosts"`,
		`{name: r, ways_out: [{tls: verify}]}`:                      `the key "hosts" is missing`,
		`{name: r, ways_out: [{hosts: [a]}, {hosts: ["a b"]}]}`:     `"a b" is not a valid host`,
		`{name: r, ways_out: [{hosts: ["${rcpt.domain}"]}]}`:        `cannot contain expressions`,
		`{name: r, ways_out: [{hosts: [a], transport: none}]}`:      `unknown transport none`,
		`{name: r, ways_out: [{hosts: [a], transport: nowhere}]}`:   `does not deliver to next-hop hosts`,
		`{name: r, ways_out: [{hosts: [a], tls: always}]}`:          `"always" is not a valid value`,
		`{name: r, ways_out: [{hosts: [a], weight: -1}]}`:           `"weight" must be between 1`,
		`{name: r, ways_out: [{hosts: [a]}], fallback: [b]}`:        `"fallback" applies only to routers with "hosts" or "mx"`,
		`{name: r, mx: {}, more: maybe}`:                            `"maybe" is not a valid boolean`,
	} {
		t.Run(router, func(t *testing.T) {
			_, err := Load(writeConfig(t, strings.Replace(example, "routers:\n", "routers:\n  - "+router+"\n", 1)), "")
			errs, ok := err.(strict.ConfigErrors)
			if !ok || len(errs) != 1 || !strings.Contains(err.Error(), want) {
				t.Errorf("got\n%v\nwant\n%s", err, want)
			}
		})
	}
}

func TestValidRoutersLoad(t *testing.T) {
	path := writeConfig(t, strings.Replace(example, "routers:\n", `routers:
  - {name: aliases, prefix: [owner-], suffix: ["+*"], prefix_optional: true, suffix_optional: true, redirect: {files: [aliases], key: rcpt.local, pipe_transport: nowhere, file_transport: nowhere, qualify_domain: corp.example}, redirect_router: internet}
  - {name: lists, redirect: {data: '":include:/etc/list"'}, errors_to: '"owner-" + rcpt.address', headers_add: ['"List-Id: <x>"'], headers_remove: [X-*], address_data: rcpt.local}
  - {name: quiet, if: sender.address == "", accept: nowhere, errors_to: '""', more: false}
  - {name: journal, copy: '"journal@archive.example"'}
  - {name: some, mx: {mx_domains: [ours], mx_fail_domains: [ours], fail_defer_domains: [ours], check_srv: smtp, check_secondary_mx: true}, ignore_target_hosts: [trusted], self: pass, pass_on_timeout: true, pass_router: internet}
  - {name: found, hosts: [corp.example/MX, "corp.example:26/mx"], host_find_failed: decline}
  - {name: told, hosts: ["[${rcpt.domain}]:26", "${vars.next}"], fallback: ["mail.${rcpt.domain}"]}
`, 1))
	aliases := filepath.Join(filepath.Dir(path), "aliases")
	if err := os.WriteFile(aliases, []byte("a: b\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	f, err := Load(path, "")
	if err != nil {
		t.Fatal(err)
	}
	if got := f.Routers[0].Redirect.Files[0]; got != aliases {
		t.Errorf("alias file = %s, want %s", got, aliases)
	}
	if got := f.Routers[6].Hosts[0][0]; got != "[${rcpt.domain}]:26" {
		t.Errorf("host = %s, want the template unchanged, with its brackets", got)
	}
	if e := f.Routers[2].ErrorsTo; e == nil || *e != `""` || *f.Routers[2].More {
		t.Errorf("router = %+v, want an empty errors_to and more: false", f.Routers[2])
	}
}
