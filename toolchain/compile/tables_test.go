package compile

import (
	"context"
	"errors"
	"log/slog"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"go.opentelemetry.io/otel/metric/noop"

	"quorumta/config"
	"quorumta/config/strict"
	"quorumta/internal/testenv"
	"quorumta/mail"
	"quorumta/policy"
	"quorumta/policy/taint"
)

const withTables = `node: n1
hostname: relay1.example.com
postmaster: postmaster@corp.example
cluster: {members: {n1: 127.0.0.1:7900}, tls: {ca: x, cert: x, key: x}}
routers: [{name: internet, mx: {}}]
nets: {office: {file: nets}}
lists: {ours: {file: list}}
lookups:
  - {name: virtual, file: virtual}
  - {name: shapes, file: shapes, form: patterns}
`

// loaded writes the given files to dir and loads its quorumta.yaml.
func loaded(t *testing.T, dir string, files map[string]string) *config.File {
	t.Helper()
	for name, text := range files {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	f, err := config.Load(filepath.Join(dir, "quorumta.yaml"), "")
	if err != nil {
		t.Fatal(err)
	}
	return f
}

// TestReloadReusesUnchangedTables also checks that expressions see the files' content, and that a broken file
// fails the reload.
func TestReloadReusesUnchangedTables(t *testing.T) {
	dir := t.TempDir()
	f := loaded(t, dir, map[string]string{
		"quorumta.yaml": withTables, "x": "x", "nets": "10.0.0.0/8  office\n", "list": "corp.example  ours\n",
		"virtual": "ann@corp.example bob@corp.example\n", "shapes": "/^a/ b\n",
	})
	d, err := NewTableCache(noop.NewMeterProvider().Meter(""))
	if err != nil {
		t.Fatal(err)
	}
	first, err := d.Open(f)
	if err != nil {
		t.Fatal(err)
	}
	first.Activate()
	condition, err := f.Env().Condition("client.ip in nets.office && rcpt.domain in lists.ours")
	if err != nil {
		t.Fatal(err)
	}
	facts := policy.Input{ClientIP: netip.MustParseAddr("10.1.2.3"), Rcpt: mail.Address{Local: "x", Domain: "corp.example"}}
	if matches, err := condition.Eval(&facts); !matches || err != nil {
		t.Errorf("Eval() = %t, %v; want true, nil", matches, err)
	}
	second, err := d.Open(loaded(t, dir, map[string]string{"shapes": "/^a/ other\n"}))
	if err != nil {
		t.Fatal(err)
	}
	if second.Tables["virtual"] != first.Tables["virtual"] || second.Tables["shapes"] == first.Tables["shapes"] {
		t.Error("want the unchanged table reused and the changed one reopened")
	}
	second.Activate()
	_, err = d.Open(loaded(t, dir, map[string]string{"shapes": "/^a(?=b)/ c\n", "virtual": "", "nets": "corp.example\n"}))
	var errs strict.ConfigErrors
	if !errors.As(err, &errs) || len(errs) != 2 {
		t.Fatalf("error = %v, want 2 diagnostic.Faults", err)
	}
	for _, want := range []string{"shapes:1:1: invalid regular expression", `nets:1:1: "corp.example" is not a valid network`} {
		if !strings.Contains(err.Error(), want) {
			t.Errorf("Open() = %v, want an error containing %s", err, want)
		}
	}
	third, err := d.Open(loaded(t, dir, map[string]string{"shapes": "/^a/ b\n", "nets": "10.0.0.0/8\n"}))
	if err != nil {
		t.Fatal(err)
	}
	if _, found, err := third.Tables["virtual"].Find(t.Context(), "ann@corp.example"); found || err != nil {
		t.Errorf("Find() after reloading an empty table = %t, %v; want false, nil", found, err)
	}
}

// TestRedirectsUnderstandVirtualTables covers the values of Postfix's virtual(5) and Sendmail's virtusertable.
func TestRedirectsUnderstandVirtualTables(t *testing.T) {
	dir := t.TempDir()
	f := loaded(t, dir, map[string]string{
		"quorumta.yaml": withTables, "x": "x", "nets": "", "list": "",
		"virtual": "team@corp.example ann@corp.example, bob\n@old.example %1@corp.example\njobs@corp.example error:5.1.1:550 We look for nobody\n" +
			"a@corp.example error:nouser 550 No such user here\nb@corp.example error:nouser No such user\nc@corp.example error:tempfail Later\n@far.example @corp.example\n",
		"shapes": "/^support-(.*)@corp.example$/ tickets+$1@corp.example\n",
	})
	o := opened(t, f)
	for key, want := range map[string]string{
		"team@corp.example": "ann@corp.example, bob", "team+x@corp.example": "ann@corp.example, bob",
		"@old.example": "@corp.example", "@far.example": "@corp.example",
		"jobs@corp.example": ":fail: 550 5.1.1 We look for nobody", "a@corp.example": ":fail: 550 5.1.1 No such user here",
		"b@corp.example": ":fail: 550 5.1.1 No such user", "c@corp.example": ":defer: 451 4.0.0 Later", "d@corp.example": "",
	} {
		values, _, err := o.Tables["virtual"].Items.Find(t.Context(), key)
		if got := strings.Join(values, "|"); got != want || err != nil {
			t.Errorf("%s: got %q, %v, want %q", key, got, err, want)
		}
	}
	values, _, err := o.Tables["shapes"].Items.Find(t.Context(), "support-1,eve@far.example,x@corp.example")
	if err != nil || len(values) != 1 || strings.Contains(values[0], ",") || taint.Unmark(values[0]) != "tickets+1,eve@far.example,x@corp.example" {
		t.Errorf("Find() = %q, %v; want one value with the untrusted part escaped", values, err)
	}
}

// TestWatchReloadsChangedTables also checks that invalid changes are logged.
func TestWatchReloadsChangedTables(t *testing.T) {
	testenv.SkipIfShort(t, "takes several seconds")
	dir := t.TempDir()
	f := loaded(t, dir, map[string]string{"quorumta.yaml": withTables, "x": "x", "nets": "", "list": "", "virtual": "ann@corp.example old\n", "shapes": ""})
	d, err := NewTableCache(noop.NewMeterProvider().Meter(""))
	if err != nil {
		t.Fatal(err)
	}
	o, err := d.Open(f)
	if err != nil {
		t.Fatal(err)
	}
	o.Activate()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	warnings := make(logged, 10)
	var watching sync.WaitGroup
	watching.Go(func() { _ = d.Watch(ctx, slog.New(slog.NewTextHandler(warnings, nil))) })
	defer watching.Wait()
	defer cancel()
	read := func() string {
		text, _, _ := o.Tables["virtual"].Find(ctx, "ann@corp.example")
		return text
	}
	loaded(t, dir, map[string]string{"virtual": "ann@corp.example new\n"})
	for read() != "new" {
		if ctx.Err() != nil {
			t.Fatal("timed out waiting for the table to be reloaded")
		}
		time.Sleep(10 * time.Millisecond)
	}
	for _, x := range []struct {
		file, text string
		want       []string
	}{
		{"virtual", "", []string{"using the previous version until the file is fixed", "table=lookups.virtual", "now empty"}},
		{"nets", "10.0.0.0/8\n192.0.2.1/24\n", []string{"level=WARN", "table=nets.office", "nets:2: 192.0.2.1/24 has host bits set"}},
		{"nets", "10.0.0.0/8\n!192.0.2.1/24\n", []string{"level=ERROR", "mail they should block may be accepted", "nets:2: 192.0.2.1/24 has host bits set"}},
		{"nets", "10.0.0.0/8\n", []string{"level=INFO", "table has no more invalid lines"}},
	} {
		loaded(t, dir, map[string]string{x.file: x.text})
		select {
		case line := <-warnings:
			for _, want := range x.want {
				if !strings.Contains(line, want) {
					t.Errorf("want %q in the log line %s", want, line)
				}
			}
		case <-ctx.Done():
			t.Fatal("timed out waiting for a log line")
		}
	}
	if got := read(); got != "new" {
		t.Errorf("value = %q, want the last valid version kept", got)
	}
}

// logged sends each log line to a channel.
type logged chan string

// Write implements io.Writer.
func (l logged) Write(line []byte) (int, error) {
	l <- string(line)
	return len(line), nil
}

// opened opens the tables of f until the test ends.
func opened(t *testing.T, f *config.File) *OpenedTables {
	t.Helper()
	d, err := NewTableCache(noop.NewMeterProvider().Meter(""))
	if err != nil {
		t.Fatal(err)
	}
	o, err := d.Open(f)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(o.Discard)
	return o
}

// A value that a rate limit cannot take as written is named by check, and is never rounded down.
func TestUnusableLimitInTable(t *testing.T) {
	f := loaded(t, t.TempDir(), map[string]string{
		"x": "x", "nets": "10.0.0.0/8\n", "list": "a\n", "virtual": "a 1500\nb 1.500\nc 1,500\nd unlimited\n", "shapes": "/^a/ 2.000\n", "later": "a 1\na 2\n",
		"quorumta.yaml": withTables + `  - {name: pairs, pairs: "a=1 a=2 b=0.5"}
  - {name: later, file: later, optional: true}
rates:
  - {name: r, per: sender, messages: "${lookups.virtual.get(sender.local.lowerAscii(), '1.000')}/1h", recipients: "${lookups.shapes.get(sender)}/1h"}
  - {name: s, per: sender, messages: "${lookups.pairs.find(sender)}/1h"}
  - {name: t, per: sender, messages: "${sender.local}/1h"}
`,
	})
	got := strict.Lines(newTableReview(f, nil).tableFindings(true))
	want := []string{"pair 2: duplicate key", "later:2: duplicate key", `"1.000"`, "virtual:2: ", "virtual:3: ", "shapes:1: ", "pair 3: "}
	if !slices.EqualFunc(got, want, strings.Contains) {
		t.Errorf("tableFindings() = %q, want %q", got, want)
	}
	limits, err := Rates(f, nil, nil)
	if err != nil {
		t.Fatal(err)
	}
	if b, err := limits.Rates[2].Limits[0].BoundFor(&policy.Input{Sender: mail.Address{Local: "1.500", Domain: "a.example"}}); err == nil {
		t.Errorf("the limit 1.500/1h is %+v, want an error", b)
	}
}
