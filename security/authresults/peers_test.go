package authresults

import (
	"encoding/json"
	"net/netip"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"

	"quorumta/internal/testenv"
	"quorumta/security/dkim/dkimtest"
)

// question is a message, its envelope and our Authentication-Results field for it.
type question struct {
	IP, Sender, Content, Field string
}

// answer holds the results of the other implementations: SPF, each DKIM signature, and their parse of our
// field.
type answer struct {
	SPF   string
	DKIM  []bool
	Field []string
}

// others is a script that runs python3-spf and dkimpy, and parses our field with python3-authres.
const others = `
import json, sys, authres, dkim, spf
for q in json.load(sys.stdin):
    content, signed = q["Content"].encode(), []
    for i in range(content.count(b"DKIM-Signature:")):
        try:
            signed.append(dkim.DKIM(content).verify(idx=i))
        except dkim.DKIMException:
            signed.append(False)
    field = authres.AuthenticationResultsHeader.parse(q["Field"])
    said = [field.authserv_id] + [r.method + "=" + r.result for r in field.results]
    result = spf.check2(i=q["IP"], s=q["Sender"], h="helo.example")[0]
    print(json.dumps({"SPF": result, "DKIM": signed, "Field": said}))
`

func TestResultsMatchPythonImplementations(t *testing.T) {
	python := testenv.RequirePython(t, "python3-spf, python3-dkim, python3-nacl and python3-authres", "authres", "dkim", "nacl", "spf")
	corp, lists := newSigner(t, "corp.example"), newSigner(t, "lists.example")
	signed := lists.sign(t, corp.sign(t, testMessage))
	queries := []question{
		{IP: "192.0.2.1", Sender: "ann@corp.example", Content: testMessage},
		{IP: "192.0.2.2", Sender: "ann@corp.example", Content: signed},
		{IP: "2001:db8::1", Sender: "bounces@lists.example", Content: strings.Replace(signed, "Subject:", "X: y\r\nSubject:", 1)},
		{IP: "192.0.2.1", Sender: "", Content: strings.Replace(signed, "hello", "hallo", 1)},
		{IP: "192.0.2.1", Sender: "ann@nowhere.example", Content: strings.Replace(signed, "Hello", "Hullo", 1)},
		{IP: "192.0.2.1", Sender: "ann@twice.example", Content: strings.Replace(signed, "d=lists.example", "d=nowhere.example", 1)},
		{IP: "192.0.2.7", Sender: "ann@many.example", Content: strings.Replace(signed, "v=1", "v=2", 1)},
		{IP: "192.0.2.8", Sender: "ann@many.example", Content: testMessage},
	}
	world := records + corp.record + lists.record + `
twice.example. TXT "v=spf1 -all"
twice.example. TXT "v=spf1 +all"
many.example. TXT "v=spf1 include:corp.example mx:corp.example exists:%{l}.%{ir}.%{d} redirect=rest.example"
corp.example. MX 10 mail.corp.example.
mail.corp.example. A 192.0.2.9
ann.7.2.0.192.many.example. A 127.0.0.2
rest.example. TXT "v=spf1 ~all"
`
	c := New(Options{Resolver: dkimtest.Resolver(t, world), Hostname: "mx.example.org"})
	var want []answer
	for i := range queries {
		q := &queries[i]
		found := c.CheckSPF(t.Context(), netip.MustParseAddr(q.IP), "helo.example", address(t, q.Sender))
		r, err := c.CheckMessage(t.Context(), strings.NewReader(q.Content), found)
		if err != nil {
			t.Fatal(err)
		}
		q.Field = strings.TrimSuffix(r.Field(), "\r\n")
		ours := answer{SPF: r.SPF.Result, Field: []string{"mx.example.org", "spf=" + r.SPF.Result}}
		for _, s := range r.DKIM {
			ours.DKIM = append(ours.DKIM, s.Result == Pass)
			ours.Field = append(ours.Field, "dkim="+s.Result)
		}
		if len(r.DKIM) == 0 {
			ours.Field = append(ours.Field, "dkim=none")
		}
		ours.Field = append(ours.Field, "dmarc="+r.DMARC.Result)
		want = append(want, ours)
	}
	text, err := json.Marshal(queries)
	if err != nil {
		t.Fatal(err)
	}
	out, err := dkimtest.RunIn(t, world, text, python, "-c", others)
	if err != nil {
		t.Fatal(err, out)
	}
	lines := strings.Split(out, "\n")
	if len(lines) != len(queries) {
		t.Fatalf("want %d lines of output, got:\n%s", len(queries), out)
	}
	for i, line := range lines {
		var theirs answer
		if err := json.Unmarshal([]byte(line), &theirs); err != nil {
			t.Fatal(err, line)
		}
		if d := cmp.Diff(want[i], theirs, cmpopts.EquateEmpty()); d != "" {
			t.Errorf("%s from %s: ours -, theirs +\n%s", queries[i].Sender, queries[i].IP, d)
		}
	}
}
