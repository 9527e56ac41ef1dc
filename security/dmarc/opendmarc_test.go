package dmarc

import (
	"encoding/json"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"quorumta/internal/testenv"
	"quorumta/security/dkim/dkimtest"
)

func TestMain(m *testing.M) { dkimtest.Main(m) }

// opendmarc is a script that calls libopendmarc, with a file as its public suffix list.
const opendmarc = `
import ctypes, json, sys
lib = ctypes.CDLL("libopendmarc.so.2")
class Settings(ctypes.Structure):
    _fields_ = [("kind", ctypes.c_int), ("file", ctypes.c_char * 4096), ("count", ctypes.c_int), ("servers", ctypes.c_char * 48)]
settings = Settings(kind=1, file=sys.argv[1].encode())
assert lib.opendmarc_policy_library_init(ctypes.byref(settings)) == 0
lib.opendmarc_policy_connect_init.restype = ctypes.c_void_p
for q in json.load(sys.stdin):
    p = ctypes.c_void_p(lib.opendmarc_policy_connect_init(b"192.0.2.1", 4))
    lib.opendmarc_policy_store_from_domain(p, q["Author"].encode())
    for i in q["By"] or []:
        if i["SPF"]:
            lib.opendmarc_policy_store_spf(p, i["Domain"].encode(), 1, 1, None)
        else:
            lib.opendmarc_policy_store_dkim(p, i["Domain"].encode(), b"s", 1, None)
    lib.opendmarc_policy_query_dmarc(p, None)
    print({14: "", 15: "pass", 16: "reject", 17: "quarantine", 18: "none"}.get(lib.opendmarc_get_policy_to_enforce(p), "?") or "absent")
`

// OpenDMARC agrees wherever RFC 9989 made no change. One difference is left out: it accepts subdomains of the
// author domain even in strict mode (RFC 7489, section 3.1.1).
func TestOpenDMARC(t *testing.T) {
	python := testenv.RequireProgram(t, "libopendmarc2", "/usr/bin/python3", "-c", `import ctypes; ctypes.CDLL("libopendmarc.so.2")`)
	registries := filepath.Join(t.TempDir(), "registries")
	if err := os.WriteFile(registries, []byte("example\n"), 0o644); err != nil {
		t.Fatal(err)
	}
	type query struct {
		Author string
		By     []Identity
	}
	spf := func(d string) Identity { return Identity{Domain: d, SPF: true} }
	dkim := func(d string) Identity { return Identity{Domain: d} }
	queries := []query{
		{"plain.example", nil}, {"plain.example", []Identity{dkim("plain.example")}}, {"plain.example", []Identity{spf("bounces.plain.example")}},
		{"plain.example", []Identity{dkim("other.example"), spf("third.example")}}, {"a.b.plain.example", []Identity{spf("c.plain.example")}},
		{"there.sub.example", nil}, {"there.sub.example", []Identity{dkim("sub.example")}}, {"sub.example", nil},
		{"own.sub.example", nil}, {"nothing.example", []Identity{dkim("nothing.example")}},
		{"mail.strict.example", []Identity{dkim("strict.example")}}, {"strict.example", []Identity{spf("strict.example")}},
	}
	r := dkimtest.Resolver(t, records)
	var want []string
	for _, q := range queries {
		f := Check(t.Context(), r.ForClients(), q.Author, q.By)
		want = append(want, map[Result]string{Pass: "pass", None: "absent", Fail: string(f.Policy)}[f.Result])
	}
	text, err := json.Marshal(queries)
	if err != nil {
		t.Fatal(err)
	}
	out, err := dkimtest.RunIn(t, records, text, python, "-c", opendmarc, registries)
	if err != nil {
		t.Fatal(err, out)
	}
	got := strings.Split(out, "\n")
	if len(got) != len(want) {
		t.Fatalf("want %d lines of output, got:\n%s", len(want), out)
	}
	for i, q := range queries {
		if got[i] != want[i] {
			t.Errorf("%s by %v: %s, OpenDMARC says %s", q.Author, q.By, want[i], got[i])
		}
	}
}
