package filter

import (
	"context"
	"errors"
	"io"
	"strings"
	"testing"

	"quorumta/mail"
	"quorumta/policy"
)

// fakeFilter returns a fixed finding and records what it sees.
type fakeFilter struct {
	finding Finding
	// fails holds the errors of its first scans, returned by Finish or, with middle, by Write.
	fails  []error
	middle bool
	seen   []string
	mail   *Mail
}

func (t *fakeFilter) Begin(_ context.Context, m *Mail) (Scan, error) {
	t.mail = m
	t.seen = append(t.seen, "")
	return &fakeScan{t, nil}, nil
}

type fakeScan struct {
	*fakeFilter
	err error
}

func (l *fakeScan) Write(p []byte) (int, error) {
	if len(l.fails) > 0 && l.middle {
		l.err, l.fails = l.fails[0], l.fails[1:]
	}
	l.seen[len(l.seen)-1] += string(p)
	return len(p), l.err
}

func (l *fakeScan) Finish(context.Context) (Finding, error) {
	if len(l.fails) > 0 && !l.middle {
		l.err, l.fails = l.fails[0], l.fails[1:]
	}
	return l.finding, l.err
}

func (l *fakeScan) Close() error { return nil }

// show runs content through a chain.
func show(t *testing.T, c Chain, content string) (*Findings, error) {
	t.Helper()
	l, err := c.Begin(t.Context(), &Mail{
		Envelope: mail.Envelope{Recipients: []mail.Recipient{{Address: address("a@a.example")}, {Address: address("b@a.example")}}},
	}, &policy.Input{})
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	if _, err := io.Copy(l, struct{ io.Reader }{strings.NewReader(content)}); err != nil {
		t.Fatal(err)
	}
	return l.Finish(t.Context(), func() (io.Reader, error) { return strings.NewReader(content), nil })
}

func address(s string) mail.Address { a, _ := mail.ParseAddress(s); return a }

const small = "Subject: one\r\nX-Old: 1\r\n\r\nbody\r\n"

func TestFilterAffectsOnlyItsRecipients(t *testing.T) {
	env, err := policy.New(policy.Names{})
	if err != nil {
		t.Fatal(err)
	}
	theirs, err := env.Condition(`rcpt.domain == "b.example"`)
	if err != nil {
		t.Fatal(err)
	}
	one, other := mail.Recipient{Address: address("a@a.example")}, mail.Recipient{Address: address("b@b.example")}
	for _, c := range []struct {
		to    []mail.Recipient
		calls int
	}{{[]mail.Recipient{one}, 0}, {[]mail.Recipient{other}, 1}, {[]mail.Recipient{one, other}, 1}} {
		f := &fakeFilter{finding: Finding{Decision: policy.Decision{Verdict: policy.Discard}}}
		l, err := Chain{{Name: "b", Modifies: true, If: theirs, PerRecipient: true, Filter: f}}.Begin(t.Context(),
			&Mail{Envelope: mail.Envelope{Recipients: c.to}}, &policy.Input{})
		if err != nil {
			t.Fatal(err)
		}
		found, err := l.Finish(t.Context(), func() (io.Reader, error) { return strings.NewReader(small), nil })
		if err != nil || len(f.seen) != c.calls || c.calls > 0 && (len(f.mail.Envelope.Recipients) != 1 || f.mail.Envelope.Recipients[0] != other) {
			t.Errorf("recipients %v: the filter saw %q, error %v; want %d scans, for its own recipient only", c.to, f.seen, err, c.calls)
		}
		if gone := found.Combined.RemoveRcpt; (found.Combined.Decision.Verdict == policy.Discard) != (len(c.to) == 1 && c.calls == 1) ||
			(len(gone) == 1) != (len(c.to) == 2) {
			t.Errorf("recipients %v: All = %+v, want the discard to affect only the filter's recipient", c.to, found.Combined)
		}
	}
}

// Scanners see the original message.
func TestMiltersSeeEarlierModifications(t *testing.T) {
	for name, content := range map[string]string{"small": small, "large": small + strings.Repeat("a line of text\r\n", 20_000)} {
		t.Run(name, func(t *testing.T) {
			other := address("c@a.example")
			first := &fakeFilter{finding: Finding{
				Edits:  []Edit{{Kind: EditAdd, Name: "X-New", Value: " 2"}, {Kind: EditReplace, Index: 1, Name: "X-Old"}},
				Sender: &other, AddRcpt: []mail.Address{other}, RemoveRcpt: []mail.Address{address("a@a.example")},
				Body: func() (io.ReadCloser, error) { return io.NopCloser(strings.NewReader("other\r\n")), nil },
			}}
			second := &fakeFilter{
				finding: Finding{
					Edits:      []Edit{{Kind: EditReplace, Index: 1, Name: "x-new", Value: "3"}},
					RemoveRcpt: []mail.Address{other}, AddRcpt: []mail.Address{address("a@a.example")},
				},
			}
			scanner := &fakeFilter{finding: Finding{Score: 4.5, Found: "X"}}
			found, err := show(t, Chain{
				{Name: "one", Modifies: true, Filter: first}, {Name: "scan", Filter: scanner}, {Name: "two", Modifies: true, Filter: second},
			}, content)
			if err != nil {
				t.Fatal(err)
			}
			if first.seen[0] != content || scanner.seen[0] != content {
				t.Error("the first milter or the scanner saw modified content, want the original")
			}
			if want := "Subject: one\r\nX-New: 2\r\n\r\nother\r\n"; second.seen[0] != want {
				t.Errorf("the second milter saw %.200q, want %q", second.seen[0], want)
			}
			if e := second.mail.Envelope; e.From != other || len(e.Recipients) != 2 || e.Recipients[1].Address != other {
				t.Errorf("the second milter got the envelope %v, want the first one's changes", e)
			}
			if found.ByFilter["scan"].Score != 4.5 || len(found.Combined.Edits) != 3 ||
				len(found.Combined.AddRcpt) != 0 || len(found.Combined.RemoveRcpt) != 1 {
				t.Errorf("Finish() = %+v, want score 4.5, 3 edits, no added and 1 removed recipient", found)
			}
		})
	}
}

// A held message can still be rejected.
func TestFinalVerdictStopsTheChain(t *testing.T) {
	returning := func(v policy.Verdict) *fakeFilter {
		return &fakeFilter{finding: Finding{Found: string(v), Decision: policy.Decision{Verdict: v}}}
	}
	for _, c := range []struct {
		returning []policy.Verdict
		want      policy.Verdict
		rule      string
		seen      int
	}{
		{[]policy.Verdict{"", ""}, "", "", 2},
		{[]policy.Verdict{policy.Hold, policy.Hold}, policy.Hold, "a", 2},
		{[]policy.Verdict{policy.Hold, policy.Reject, ""}, policy.Reject, "b", 2},
		{[]policy.Verdict{policy.Discard, policy.Reject}, policy.Discard, "a", 1},
	} {
		var chain Chain
		var all []*fakeFilter
		for i, v := range c.returning {
			all = append(all, returning(v))
			chain = append(chain, Configured{Name: string(rune('a' + i)), Modifies: true, Filter: all[i]})
		}
		found, err := show(t, chain, small)
		if err != nil || found.Combined.Decision.Verdict != c.want || found.Combined.Decision.Rule != c.rule {
			t.Errorf("verdicts %q: Decision = %+v, %v; want %q from rule %q", c.returning, found.Combined.Decision, err, c.want, c.rule)
		}
		seen := 0
		for _, f := range all {
			seen += len(f.seen)
		}
		if seen != c.seen {
			t.Errorf("verdicts %q: %d filters ran, want %d", c.returning, seen, c.seen)
		}
	}
}

// There is no retry after a timeout or without a server. Then the filter is skipped, or the failure is
// returned.
func TestFailedScanIsRetriedOnce(t *testing.T) {
	broken := errors.New("broken")
	for name, c := range map[string]struct {
		fails  []error
		middle bool
		scans  int
		want   error
	}{
		"once":             {[]error{broken}, false, 2, nil},
		"in the middle":    {[]error{broken}, true, 2, nil},
		"twice":            {[]error{broken, broken}, false, 2, broken},
		"no server":        {[]error{ErrUnavailable, nil}, false, 1, ErrUnavailable},
		"not in its time":  {[]error{context.DeadlineExceeded, nil}, false, 1, context.DeadlineExceeded},
		"twice, in middle": {[]error{broken, broken}, true, 2, broken},
	} {
		for _, skip := range []bool{false, true} {
			f := &fakeFilter{fails: c.fails, middle: c.middle, finding: Finding{Found: "X"}}
			found, err := show(t, Chain{{Name: "x", FailOpen: skip, Filter: f}}, small+strings.Repeat("a", maxBufferedBytes))
			switch {
			case len(f.seen) != c.scans:
				t.Errorf("%s: %d scans, want %d", name, len(f.seen), c.scans)
			case !skip && !errors.Is(err, c.want), skip && err != nil:
				t.Errorf("%s, skip %t: error = %v, want %v unless skipped", name, skip, err, c.want)
			case err == nil && (found.ByFilter["x"].Found == "X") != (c.want == nil), skip && !errors.Is(found.Skipped["x"], c.want):
				t.Errorf("%s, skip %t: Finish() = %+v, want a finding only on success and skipped errors in Passed", name, skip, found)
			}
		}
	}
}

func TestOversizedAndUnselectedMailIsNotScanned(t *testing.T) {
	env, err := policy.NewEnv(nil, nil)
	if err != nil {
		t.Fatal(err)
	}
	inside, err := env.Condition(`client.login != ""`)
	if err != nil {
		t.Fatal(err)
	}
	other, large := &fakeFilter{}, &fakeFilter{finding: Finding{Found: "X"}}
	content := small + strings.Repeat("a", 100_000)
	found, err := show(t, Chain{{Name: "other", If: inside, Filter: other}, {Name: "large", MaxSize: 80_000, Filter: large}}, content)
	if err != nil || len(found.ByFilter) != 0 || len(found.Skipped) != 0 {
		t.Errorf("Finish() = %+v, %v; want no findings", found, err)
	}
	if len(other.seen) != 0 || len(large.seen) != 1 || len(large.seen[0]) > 80_000 {
		t.Error("a filter saw content that its condition or size limit excludes")
	}
}
