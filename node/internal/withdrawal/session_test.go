package withdrawal

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"

	"quorumta/internal/policy"
	"quorumta/internal/policy/filter"
	"quorumta/internal/policy/providers"
	"quorumta/smtp"
)

// scripted is a stage and a filter that accepts (""), hangs, fails, or gives the reply that it holds.
type scripted string

func (s scripted) verdict(ctx context.Context) (policy.Decision, error) {
	switch s {
	case "":
		return policy.Decision{Do: policy.Accept}, nil
	case "hang":
		<-ctx.Done()
	}
	reply, ok := providers.ParseReply(string(s))
	if !ok {
		return policy.Decision{}, errors.New(string(s))
	}
	return policy.Decision{Do: policy.Reject, Reply: reply}, nil
}

func (s scripted) Decide(ctx context.Context, _ *smtp.Mail) (d smtp.Decision, err error) {
	d.Decision, err = s.verdict(ctx)
	return d, err
}

func (s scripted) Begin(_ context.Context, m *filter.Mail) (filter.Scan, error) {
	if seen := fmt.Sprint(*m); strings.Contains(seen, "ann") && strings.Contains(seen, "client.example") {
		return nil, errors.New("the filter saw the client")
	}
	return s, nil
}

func (s scripted) Finish(ctx context.Context) (f filter.Finding, err error) {
	f.Decision, err = s.verdict(ctx)
	return f, err
}

func (scripted) Write(p []byte) (int, error) { return len(p), nil }
func (scripted) Close() error                { return nil }

func TestOutcomeOfASession(t *testing.T) {
	for _, tt := range []struct {
		connect, rcpt, milter scripted
		original              string
		want                  Outcome
	}{
		{want: Passed},
		{connect: "SERVFAIL", want: Deferred},
		{rcpt: "SERVFAIL", want: Deferred},
		{rcpt: "hang", want: Deferred},
		{rcpt: "450 4.7.1 Database is locked", want: Deferred},
		{rcpt: "550 5.7.1 Relaying denied", want: Rejected},
		{rcpt: "450 4.2.0 Greylisted, see http://postgrey.example/", want: Passed},
		{milter: "451 4.7.1 Service unavailable, try again later", want: Deferred},
		{milter: "451 4.3.0 Scanner is down", want: Deferred},
		{milter: "hang", want: Deferred},
		{milter: "451 4.7.1 Greylisting in action, please come back later", want: Passed},
		{milter: "451 4.7.1 Rate limit exceeded", want: Passed},
		{milter: `451 4.7.1 Ratelimit "to" exceeded`, want: Passed},
		{milter: "550 5.7.1 Spam", want: Passed},
		{rcpt: "SERVFAIL", original: "450 4.7.1 Greylisted, try again in 5m0s", want: Passed},
	} {
		for _, login := range []string{"", "ann"} {
			synctest.Test(t, func(t *testing.T) {
				p := smtp.Policy{Env: new(policy.Env), Connect: tt.connect, Rcpt: tt.rcpt}
				p.Looks.Filters = filter.Chain{{Name: "scan", Modifies: true, Filter: tt.milter}}
				o := smtp.Options{Hostname: "mx.example", Policy: p, Listeners: []smtp.Listener{{Name: "mx", TLS: smtp.TLSOff}}, Log: slog.New(slog.DiscardHandler)}
				ctx, cancel := context.WithTimeout(t.Context(), probeTimeout)
				defer cancel()
				s := Sample{IP: "192.0.2.1", Login: login, From: "ann@client.example", To: "bob@else.example", Reply: tt.original}
				if got := RunSession(ctx, o, providers.Default(), s); got != tt.want {
					t.Errorf("%+v with login %q: got %v", tt, login, got)
				}
			})
		}
	}
}
