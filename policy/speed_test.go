package policy

import (
	"context"
	"fmt"
	"net/netip"
	"strings"
	"testing"
	"time"

	"quorumta/mail"
)

// plainTable is a table in memory.
type plainTable map[string]string

func (t plainTable) Get(_ context.Context, key string) (string, bool, error) {
	text, ok := t[mail.Fold(key)]
	return text, ok, nil
}
func (t plainTable) Find(ctx context.Context, key string) (string, bool, error) {
	return t.Get(ctx, key)
}
func (plainTable) MayBlock() bool { return false }

// largePolicy returns 200 rules with ten tables, of which only the last rule matches.
func largePolicy(t testing.TB) ([]*Condition, *Input) {
	names := Names{Nets: map[string][]netip.Prefix{}, Lists: map[string][]string{}}
	tables := map[string]Table{}
	for i := range 10 {
		name := fmt.Sprintf("t%d", i)
		names.Lookups = append(names.Lookups, name)
		names.Nets[name] = prefixes(fmt.Sprintf("192.0.%d.0/24", i), "2001:db8::/32")
		texts := map[string]string{}
		for k := range 1000 {
			names.Lists[name] = append(names.Lists[name], fmt.Sprintf("partner%d-%d.example", i, k))
			texts[fmt.Sprintf("user%d@partner%d.example", k, i)] = "REJECT"
		}
		tables[name] = plainTable(texts)
	}
	env, err := New(names)
	if err != nil {
		t.Fatal(err)
	}
	env.Bind(nil, nil, tables)
	shapes := []string{
		`client.ip in nets.T`, `rcpt.domain in lists.T`, `sender.address == "boss%d@corp.example"`, `sender in lookups.T`,
		`client.ip in nets.T && client.login != ""`, `!(client.ip in nets.T) && rcpt.domain in lists.T`, `lookups.T.find(sender) == "REJECT"`,
		`client.helo.endsWith(".x%d.example") || sender.domain in ["a%d.example", "b.example"]`, `rcpt.local.startsWith("test%d-") && client.listener == "mx"`,
		`message.size > %d000000 && sender.domain == "corp.example"`,
	}
	var rules []*Condition
	for i := range 200 {
		expr := strings.NewReplacer("%d", fmt.Sprint(i), ".T", fmt.Sprint(".t", i%7)).Replace(shapes[i%len(shapes)])
		rules = append(rules, condition(t, env, expr))
	}
	rules[199] = condition(t, env, `rcpt.domain == "example.com"`)
	f := testFacts()
	f.Vars = mail.Vars{}.With("team", "a")
	f.Queries = NewQueryCache(context.Background(), time.Second, nil)
	return rules, f
}

// first returns the index of the first true condition, or -1.
func first(rules []*Condition, f *Input) (int, error) {
	for i, c := range rules {
		if matched, err := c.Eval(f); matched || err != nil {
			return i, err
		}
	}
	return -1, nil
}

// BenchmarkPolicy measures the cost of 200 rules per recipient.
func BenchmarkPolicy(b *testing.B) {
	rules, f := largePolicy(b)
	b.ReportAllocs()
	for b.Loop() {
		if n, err := first(rules, f); err != nil || n != 199 {
			b.Fatalf("first() = %d, %v; want 199", n, err)
		}
	}
}

// BenchmarkInterpreted is BenchmarkPolicy without the fast path.
func BenchmarkInterpreted(b *testing.B) {
	rules, f := largePolicy(b)
	for i := range rules {
		rules[i].fastPath = nil
	}
	b.ReportAllocs()
	for b.Loop() {
		if n, err := first(rules, f); err != nil || n != 199 {
			b.Fatalf("first() = %d, %v; want 199", n, err)
		}
	}
}
