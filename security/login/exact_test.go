package login

import (
	"context"
	"log/slog"
	"net/netip"
	"slices"
	"testing"
	"time"

	"go.opentelemetry.io/otel/metric/noop"
)

// anyNameBackend accepts every name, like Dovecot's static passdb.
type anyNameBackend struct{ probeCache }

func (b *anyNameBackend) Check(ctx context.Context, a Attempt) (Result, error) {
	return b.resolveAccount(ctx, a, a.Login, func(_ context.Context, a Attempt) (Result, error) { return Result{Login: a.Login}, nil })
}

func (*anyNameBackend) Close() error { return nil }

func TestExactSourceGivesAnAccountOneName(t *testing.T) {
	for exact, want := range map[bool][]string{true: {"ann@other.example"}, false: {"ann", "ann@other.example", "ann@corp.example"}} {
		l, err := New(slog.New(slog.DiscardHandler), noop.Meter{})
		if err != nil {
			t.Fatal(err)
		}
		l.Set([]*Source{{Name: "staff", Backend: &anyNameBackend{}, Timeout: time.Minute, Exact: exact}})
		login, err := l.Check(t.Context(), []string{"staff"}, netip.Addr{}, "Ann@other.example", "secret")
		if got := l.AccountNames([]string{"staff"}, login, []string{"corp.example"}); !slices.Equal(got, want) || err != nil {
			t.Errorf("Exact = %t: Names() = %q, %v; want %q", exact, got, err, want)
		}
	}
}
