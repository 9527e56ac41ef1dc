package config

import (
	"strings"
	"testing"
)

const filtering = `filters:
  - {name: spam, rspamd: "http://127.0.0.1:11333 http://10.0.0.2:11333", if: client.login == "", on_error: skip}
  - {name: assassin, spamd: "127.0.0.1:783", size: 1MB}
  - {name: virus, clamd: run/clamd.ctl, timeout: 2m}
  - {name: sign, milter: /run/opendkim.sock 127.0.0.1:8891}
`

func TestFiltersAreChecked(t *testing.T) {
	good := example + filtering
	path := writeConfig(t, good)
	f, err := Load(path, "")
	if err != nil {
		t.Fatal(err)
	}
	if x := f.Filters; len(x) != 4 || len(x[0].Rspamd) != 2 || !strings.HasSuffix(x[2].Clamd[0], "/run/clamd.ctl") ||
		x[2].Clamd[0][0] != '/' || len(x[3].Servers()) != 2 {
		t.Errorf("Filters = %+v, want the 4 configured filters with absolute socket paths", f.Filters)
	}
	for _, c := range []struct{ old, new, want string }{
		{`client.login`, `message.size`, "is not available here"},
		{`on_error: skip`, `on_error: pass`, `"pass" is not a valid value`},
		{`name: virus`, `name: spam`, "the name spam is used more than once"},
		{`name: virus`, `name: my virus`, "cannot be used as a name in expressions"},
		{`rspamd:`, `rspamc:`, "did you mean rspamd?"},
		{`spamd: "127.0.0.1:783", `, ``, `a filter requires exactly one of "rspamd", "spamd", "clamd" and "milter"`},
		{`spamd: "127.0.0.1:783"`, `spamd: "127.0.0.1:783", clamd: /run/x`, "a filter requires exactly one of"},
		{`spamd: "127.0.0.1:783"`, `spamd: 127.0.0.1`, "is not a valid host:port"},
		{`http://127.0.0.1:11333`, `127.0.0.1:11333`, "is not a valid rspamd URL"},
		{`http://127.0.0.1:11333`, `http://127.0.0.1:11333/checkv2`, "is not a valid rspamd URL"},
		{`http://127.0.0.1:11333`, `https://127.0.0.1:11333`, "mix http:// and https://"},
		{`milter: /run/opendkim.sock 127.0.0.1:8891`, `milter: "inet:8891@localhost"`, "write localhost:8891"},
		{`milter: /run/opendkim.sock 127.0.0.1:8891`, `milter: "unix:/run/opendkim.sock"`, "write /run/opendkim.sock"},
		{`milter: /run/opendkim.sock 127.0.0.1:8891`, `milter: ""`, "the server address is missing"},
		{`timeout: 2m`, `timeout: 6m`, "at most 5m"},
		{`size: 1MB`, `size: large`, "expected a size such as"},
	} {
		text := strings.Replace(good, c.old, c.new, 1)
		if text == good {
			t.Fatalf("the example has no %q", c.old)
		}
		if _, err := Load(writeConfig(t, text), ""); err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%s: got\n%v\nwant\n%s", c.new, err, c.want)
		}
	}
}
