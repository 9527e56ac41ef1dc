package config

import (
	"strings"
	"testing"

	"quorumta/config/strict"
)

// TestInvalidTransportsAreRejected adds a transport or router to the example and expects exactly one error.
func TestInvalidTransportsAreRejected(t *testing.T) {
	for name, c := range map[string]struct{ transport, router, want string }{
		"no kind":           {`{name: x}`, ``, `the transport has no delivery method; add one of smtp:`},
		"two kinds":         {`{name: x, lmtp: {}, discard: {}}`, ``, `only one delivery method, but this one has discard, lmtp`},
		"smtp":              {`{name: smtp, discard: {}}`, ``, `the name "smtp" is reserved`},
		"no name":           {`{discard: {}}`, ``, `"name" is missing`},
		"twice":             {`{name: boxes, discard: {}}`, ``, `the name boxes is used more than once`},
		"socket at a port":  {`{name: x, lmtp: {socket: "dovecot:24"}}`, ``, `"dovecot:24" is not a Unix socket path`},
		"plain path":        {`{name: x, maildir: {path: mail}}`, ``, `a string constant needs its own quotes`},
		"bad path":          {`{name: x, maildir: {path: '"/mail/" + rcpt.user'}}`, ``, `unknown name rcpt.user`},
		"quota":             {`{name: x, maildir: {path: '"/m"', quota_messages: -1}}`, ``, `quota_messages cannot be negative`},
		"no path of one":    {`{name: x, pipe: {command: [cat, x]}}`, ``, `"cat" is not an absolute path; no shell is used`},
		"much output":       {`{name: x, pipe: {command: [/bin/cat], output: 1MB}}`, ``, `"output" must be at most 20KB`},
		"status":            {`{name: x, pipe: {command: [/bin/cat], temporary: [75, 0]}}`, ``, `must be between 1 and 255`},
		"variable":          {`{name: x, pipe: {command: [/bin/cat], environment: {"A-B": x}}}`, ``, `"A-B" is not a valid environment variable name`},
		"processes":         {`{name: x, pipe: {command: [/bin/cat], processes: -1}}`, ``, `"processes" cannot be negative`},
		"no url":            {`{name: x, http: {url: hooks.example}}`, ``, `"hooks.example" is not an http:// or https:// URL`},
		"password in a url": {`{name: x, http: {url: "me:hush@hooks.example"}}`, ``, `the value is not an http:// or https:// URL`},
		"own field":         {`{name: x, http: {url: "https://a", headers: {content-type: x}}}`, ``, `the HTTP header content-type is reserved`},
		"no field":          {`{name: x, http: {url: "https://a", headers: {"a b": x}}}`, ``, `"a b" is not a valid header name`},
		"misspelt":          {``, `{name: r, accept: nowere}`, `unknown transport nowere; did you mean nowhere?`},
		"misspelt, hosts":   {``, `{name: r, hosts: [a], transport: boxs}`, `unknown transport boxs; did you mean boxes?`},
		"accept hosts":      {``, `{name: r, accept: boxes}`, `transport boxes requires next-hop hosts and cannot be used with "accept"; write hosts: […], transport: boxes`},
		"hosts, not needed": {``, `{name: r, hosts: [a], transport: nowhere}`, `transport nowhere does not deliver to next-hop hosts; write accept: nowhere`},
		"mx by lmtp":        {``, `{name: r, mx: {}, transport: boxes}`, `"mx" cannot be used with an LMTP transport`},
		"port 25":           {``, `{name: r, hosts: ["a:25"], transport: boxes}`, `LMTP must not use port 25`},
		"both":              {``, `{name: r, accept: nowhere, transport: boxes}`, `"transport" cannot be combined with "accept"`},
		"accept and tls":    {``, `{name: r, accept: nowhere, tls: verify}`, `"tls" has no effect with "accept"`},
		"accept and hosts": {
			``, `{name: r, accept: nowhere, hosts: [a]}`, `a router requires exactly one of "hosts", "mx", "upstreams", "accept", "redirect" and "copy"`,
		},
	} {
		t.Run(name, func(t *testing.T) {
			text := example
			if c.transport != "" {
				text = strings.Replace(text, "transports:\n", "transports:\n  - "+c.transport+"\n", 1)
			}
			if c.router != "" {
				text = strings.Replace(text, "routers:\n", "routers:\n  - "+c.router+"\n", 1)
			}
			_, err := Load(writeConfig(t, text), "")
			errs, ok := err.(strict.ConfigErrors)
			if !ok || len(errs) != 1 || !strings.Contains(err.Error(), c.want) {
				t.Errorf("got\n%v\nwant\n%s", err, c.want)
			}
		})
	}
	for _, router := range []string{
		`{name: r, hosts: [a], transport: boxes}`, `{name: r, hosts: ["a:24"], transport: boxes, tls: verify}`,
		`{name: r, mx: {}, transport: smtp}`, `{name: r, accept: nowhere}`,
	} {
		if _, err := Load(writeConfig(t, strings.Replace(example, "routers:\n", "routers:\n  - "+router+"\n", 1)), ""); err != nil {
			t.Errorf("Load() with %s = %v, want nil", router, err)
		}
	}
}
