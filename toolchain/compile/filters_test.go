package compile

import (
	"log/slog"
	"testing"

	"quorumta/policy"
	"quorumta/policy/filter/milter"
	"quorumta/policy/filter/scanner"
)

func TestFiltersAreBuiltFromConfiguration(t *testing.T) {
	f := load(t, t.TempDir(), `filters:
  - {name: spam, rspamd: "https://rspamd.corp.example https://127.0.0.1:11333", if: client.login == "", on_error: skip}
  - {name: assassin, spamd: "127.0.0.1:783", if: rcpt.domain == "a.example"}
  - {name: virus, clamd: /run/clamd.ctl, size: 1MB}
  - {name: sign, milter: "127.0.0.1:8891"}
`)
	chain, err := Filters(f, slog.Default())
	if err != nil || len(chain) != 4 {
		t.Fatalf("Filters() = %d filters, %v; want 4", len(chain), err)
	}
	for i, is := range []bool{
		is[*scanner.Rspamd](chain[0].Filter), is[*scanner.Spamd](chain[1].Filter), is[*scanner.Clamd](chain[2].Filter), is[*milter.Filter](chain[3].Filter),
	} {
		if n := chain[i]; !is || n.Name != f.Filters[i].Name || n.FailOpen != (i == 0) || n.Modifies != (i == 3) ||
			n.PerRecipient != (i == 1) || n.MaxSize != []int64{0, defaultSpamdSize, 1_000_000, 0}[i] {
			t.Errorf("filter %d = %+v, want its configured type and settings", i, n)
		}
	}
	if matches, err := chain[0].If.Eval(&policy.Input{Login: "ann"}); matches || err != nil {
		t.Errorf("the first filter's condition matches authenticated mail or fails (error %v), want false", err)
	}
}

func is[T any](x any) bool { _, ok := x.(T); return ok }
