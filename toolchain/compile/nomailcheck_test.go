package compile

import (
	"strings"
	"testing"

	"quorumta/config"
	"quorumta/config/value"
)

func TestConfigurationThatAcceptsNoMailIsDetected(t *testing.T) {
	accept := value.Rule{Name: "ours", If: "client.ip in nets.ours", Action: "accept"}
	reject := value.Rule{Name: "others", Action: "reject"}
	for name, c := range map[string]struct {
		connect, rcpt, content []value.Rule
		want                   string
	}{
		"as usual":                 {rcpt: []value.Rule{accept, reject}},
		"a table decides":          {rcpt: []value.Rule{{Name: "access", Verdict: "lookups.access.get(rcpt.domain)"}}},
		"no rule":                  {want: "no rule in policy.rcpt"},
		"all are refused":          {rcpt: []value.Rule{reject, accept}, want: "because of rule others"},
		"some are held":            {rcpt: []value.Rule{{Name: "held", If: `rcpt.domain == "a.example"`, Action: "hold"}}, want: "no rule in policy.rcpt"},
		"one that never holds":     {rcpt: []value.Rule{{Name: "off", If: "false", Action: "accept"}}, want: "no rule in policy.rcpt"},
		"one that only notes":      {rcpt: []value.Rule{{Name: "tried", Action: "reject", DryRun: true}, accept}},
		"all clients are deferred": {connect: []value.Rule{{Name: "closed", If: "true", Action: "defer"}}, rcpt: []value.Rule{accept}, want: "policy.connect"},
		"all content is refused":   {content: []value.Rule{reject}, rcpt: []value.Rule{accept}, want: "policy.content"},
		"all content is looked at": {content: []value.Rule{{Name: "held", Action: "hold"}}, rcpt: []value.Rule{accept}},
	} {
		f := &config.File{Routers: []config.Router{{Name: "internet"}}}
		f.Policy.Connect, f.Policy.RCPT, f.Policy.Content = c.connect, c.rcpt, c.content
		if reason := NoMailReason(f); !strings.Contains(reason, c.want) || c.want == "" && reason != "" {
			t.Errorf("%s: NoMailReason() = %q, want %q", name, reason, c.want)
		}
	}
	if reason := NoMailReason(&config.File{}); !strings.Contains(reason, "router") {
		t.Errorf("NoMailReason() without routers = %q, want a reason that mentions routers", reason)
	}
}
