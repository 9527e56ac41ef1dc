package config

import (
	"strings"
	"testing"
	"time"
)

func TestExtensionsAreChecked(t *testing.T) {
	listener := "listeners:\n  - {name: in, address: \":2626\", tls: off, extensions: {DSN: trusted, SMTPUTF8: trusted}, priority: trusted, future_release: {from: trusted, max: 7d}, deliver_by: {from: trusted, min: 90s}}\n"
	text := strings.Replace(example, "listeners:\n", listener, 1) + `
priorities:
  - {name: bulk, if: 'header["Precedence"] == "bulk" && message.size > 1000', priority: -4}
  - {name: alarms, if: 'sender.address == "alarm@corp.example"', priority: 9}
`
	f, err := Load(writeConfig(t, text), "")
	if err != nil {
		t.Fatal(err)
	}
	if l := f.Listeners[0]; l.Extensions["DSN"] != "trusted" || l.Priority != "trusted" || l.FutureRelease.From != "trusted" ||
		l.DeliverBy.From != "trusted" || time.Duration(l.DeliverBy.Min) != 90*time.Second || len(f.Priorities) != 2 || f.Priorities[0].Priority != -4 {
		t.Errorf("listener, priorities = %+v, %+v; want the configured values", l, f.Priorities)
	}
	for _, c := range []struct{ old, new, want string }{
		{"priority: trusted", "priority: nobody", "unknown network nobody"},
		{"{from: trusted,", "{from: nobody,", "unknown network nobody"},
		{"max: 7d", "max: 100ms", "at least 1s"},
		{"deliver_by: {from: trusted", "deliver_by: {from: nobody", "unknown network nobody"},
		{"min: 90s", "min: 1500ms", "a whole number of seconds"},
		{"DSN: trusted", "DSN: nobody", "unknown network nobody"},
		{"DSN: trusted", "SIZE: trusted", "the extension SIZE is unknown"},
		{"priority: 9", "priority: 10", "between -9 and 9"},
		{"name: alarms", "name: bulk", "the name bulk is used more than once"},
		{"sender.address ==", "rcpt.address ==", "rcpt.address"},
	} {
		if !strings.Contains(text, c.old) {
			t.Fatalf("the example has no %q", c.old)
		}
		if _, err := Load(writeConfig(t, strings.Replace(text, c.old, c.new, 1)), ""); err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%s: got\n%v\nwant\n%s", c.new, err, c.want)
		}
	}
}
