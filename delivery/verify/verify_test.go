package verify

import (
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"quorumta/delivery/route"
	"quorumta/delivery/route/aliases"
	"quorumta/mail"
	"quorumta/policy"
)

func compile(t *testing.T, expr string) (*policy.Condition, *policy.Text) {
	t.Helper()
	env, err := policy.NewEnv(nil, nil)
	if err != nil {
		t.Fatal(err)
	}
	condition, err := env.Condition(expr, "client", "rcpt", "header")
	if err == nil {
		return condition, nil
	}
	text, err := env.Text(expr)
	if err != nil {
		t.Fatal(err)
	}
	return nil, text
}

func TestRefusalFollowsRoutersAndAliases(t *testing.T) {
	file := filepath.Join(t.TempDir(), "aliases")
	text := "ann: anna@corp.example\nanna: ann.a@corp.example\nann.a: :fail: Ann has left\n" +
		"bob: rob@corp.example\nteam: ann@corp.example, nobody@corp.example\ndev: |/bin/true\nnull: /dev/null\nround: about@corp.example\nabout: round@corp.example\n" +
		"crowd: " + strings.Repeat("x, ", 9999) + "x\n"
	if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	corp, _ := compile(t, `rcpt.domain == "corp.example"`)
	marked, _ := compile(t, `rcpt.domain == "later.example" && header["x-team"] == "a"`)
	broken, _ := compile(t, `rcpt.domain == "broken.example" && {"a": 1}[rcpt.local] == 1`)
	_, archive := compile(t, `"archive@corp.example"`)
	rob, _ := compile(t, `rcpt.address == "rob@corp.example" || rcpt.address == "archive@corp.example"`)
	table, err := route.New(route.Options{
		Hostname: "relay.corp.example", Files: &aliases.Files{Now: time.Now, OnErrors: func(string, []aliases.LineProblem) {}},
		Routers: []route.Router{
			{Name: "copy", Redirect: &route.Redirect{Data: archive, Unseen: true}},
			{Name: "aliases", If: corp, Redirect: &route.Redirect{Files: []string{file}, Commands: "pipe", Paths: "file"}},
			{Name: "known", If: rob, Accept: "discard"},
			{Name: "marked", If: marked, Accept: "discard"},
			{Name: "broken", If: broken, Accept: "discard"},
		},
	})
	if err != nil {
		t.Fatal(err)
	}
	for address, want := range map[string]string{
		"bob@corp.example": "", "rob@corp.example": "", "team@corp.example": "", "dev@corp.example": "", "null@corp.example": "", "crowd@corp.example": "",
		"nobody@corp.example": "550 5.1.2", "ann@corp.example": "550", "x@elsewhere.example": "550 5.1.2",
		"x@later.example":  "", // depends on the header
		"x@broken.example": "error",
	} {
		rcpt, err := mail.ParseAddress(address)
		if err != nil {
			t.Fatal(err)
		}
		facts := &policy.Input{Rcpt: rcpt, ClientIP: netip.MustParseAddr("192.0.2.1")}
		reply, err := RoutingRejection(t.Context(), table, facts)
		if err != nil {
			reply = "error"
		}
		if !strings.HasPrefix(reply, want) || want == "" && reply != "" || facts.Rcpt != rcpt || facts.Header != nil {
			t.Errorf("Refusal(%s) = %q, %v, want %q", address, reply, err, want)
		}
	}
	rcpt := mail.Address{Local: "round", Domain: "corp.example"}
	if reply, err := RoutingRejection(t.Context(), table, &policy.Input{Rcpt: rcpt}); err == nil && strings.HasPrefix(reply, "5") {
		t.Errorf("Refusal() for an alias loop = %q, want no permanent rejection", reply)
	}
	if _, err := RoutingRejection(t.Context(), nil, &policy.Input{}); err == nil {
		t.Error("Refusal() without routers succeeded, want an error")
	}
}
