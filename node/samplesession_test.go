package node

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"quorumta/node/readiness"
	"quorumta/policy"
	"quorumta/policy/filter"
	"quorumta/policy/providers"
	"quorumta/smtp"
)

// fixedVerdict is a stage and a filter that accepts (""), hangs, fails, or gives the reply that it holds.
type fixedVerdict string

func (s fixedVerdict) verdict(ctx context.Context) (policy.Decision, error) {
	switch s {
	case "":
		return policy.Decision{Verdict: policy.Accept}, nil
	case "hang":
		<-ctx.Done()
	}
	reply, ok := providers.ParseReply(string(s))
	if !ok {
		return policy.Decision{}, errors.New(string(s))
	}
	return policy.Decision{Verdict: policy.Reject, Reply: reply}, nil
}

func (s fixedVerdict) Decide(ctx context.Context, _ *smtp.StageInput) (d smtp.Decision, err error) {
	d.Decision, err = s.verdict(ctx)
	return d, err
}

func (s fixedVerdict) Begin(_ context.Context, m *filter.Mail) (filter.Scan, error) {
	if seen := fmt.Sprint(*m); strings.Contains(seen, "else.example") || strings.Contains(seen, "client.example") {
		return nil, errors.New("the filter saw the client")
	}
	return s, nil
}

func (s fixedVerdict) Finish(ctx context.Context) (f filter.Finding, err error) {
	f.Decision, err = s.verdict(ctx)
	return f, err
}

func (fixedVerdict) Write(p []byte) (int, error) { return len(p), nil }
func (fixedVerdict) Close() error                { return nil }

func TestOutcomeOfASampleSession(t *testing.T) {
	for _, tt := range []struct {
		connect, rcpt, milter fixedVerdict
		original              string
		want                  readiness.SampleOutcome
	}{
		{want: readiness.SamplePassed},
		{connect: "SERVFAIL", want: readiness.SampleDeferred},
		{rcpt: "SERVFAIL", want: readiness.SampleDeferred},
		{rcpt: "hang", want: readiness.SampleDeferred},
		{rcpt: "450 4.7.1 Database is locked", want: readiness.SampleDeferred},
		{rcpt: "550 5.7.1 Relaying denied", want: readiness.SampleRejected},
		{rcpt: "450 4.2.0 Greylisted, see http://postgrey.example/", want: readiness.SamplePassed},
		{milter: "451 4.7.1 Service unavailable, try again later", want: readiness.SampleDeferred},
		{milter: "451 4.3.0 Scanner is down", want: readiness.SampleDeferred},
		{milter: "hang", want: readiness.SampleDeferred},
		{milter: "451 4.7.1 Greylisting in action, please come back later", want: readiness.SamplePassed},
		{milter: "451 4.7.1 Rate limit exceeded", want: readiness.SamplePassed},
		{milter: `451 4.7.1 Ratelimit "to" exceeded`, want: readiness.SamplePassed},
		{milter: "550 5.7.1 Spam", want: readiness.SamplePassed},
		{rcpt: "SERVFAIL", original: "450 4.7.1 Greylisted, try again in 5m0s", want: readiness.SamplePassed},
	} {
		for _, login := range []string{"", "ann"} {
			synctest.Test(t, func(t *testing.T) {
				p := smtp.Policy{Env: new(policy.Env), Connect: tt.connect, Rcpt: tt.rcpt}
				p.Inspection.Filters = filter.Chain{{Name: "scan", Modifies: true, Filter: tt.milter}}
				o := smtp.Options{
					Hostname: "mx.example", Policy: p, Listeners: []smtp.Listener{{Name: "mx", TLS: smtp.TLSOff}}, Log: slog.New(slog.DiscardHandler),
				}
				ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
				defer cancel()
				s := readiness.Sample{IP: "192.0.2.1", Login: login, From: "ann@client.example", To: "bob@else.example", Reply: tt.original}
				if got := runSampleSession(ctx, o, providers.Default(), s); got != tt.want {
					t.Errorf("%+v with login %q: got %v", tt, login, got)
				}
			})
		}
	}
}
