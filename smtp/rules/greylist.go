package rules

import (
	"context"
	"fmt"
	"net/netip"
	"regexp"
	"strings"
	"time"

	"quorumta/mail"
	"quorumta/policy"
)

// Greylist defers mail with a new combination of client network, sender and recipient. Spam software often
// does not retry.
type Greylist struct {
	// Delay is how long a new combination is deferred.
	Delay time.Duration
	Store GreylistStore
}

// GreylistStore is the cluster-wide greylist store. Calls return promptly even if a node is unresponsive.
type GreylistStore interface {
	// Seen records a key for at least keep, and returns how long it has been known.
	Seen(ctx context.Context, set, key string, keep time.Duration) (age time.Duration, known bool, err error)
}

// greylistSet is the name of the set that holds greylist entries.
const greylistSet = "greylist"

const (
	// pendingTTL is how long a new entry waits for a retry. passedTTL is how long an entry is kept after the
	// last mail that passed.
	pendingTTL, passedTTL = 2 * 24 * time.Hour, 35 * 24 * time.Hour
	// greylistTimeout limits a greylist check.
	greylistTimeout = 10 * time.Second
)

// decide defers mail that was first seen less than g.For ago.
func (g *Greylist) decide(input *policy.Input) (policy.Decision, error) {
	ctx, cancel := context.WithTimeout(context.Background(), greylistTimeout)
	defer cancel()
	key := greylistKey(input)
	age, known, err := g.Store.Seen(ctx, greylistSet, key, pendingTTL)
	if err != nil {
		return policy.Decision{}, fmt.Errorf("cannot look up the greylisting record: %w", err)
	}
	if !known || age < g.Delay {
		remaining := max(g.Delay-max(age, 0), time.Second).Round(time.Second)
		return policy.Decision{Verdict: policy.Defer, Reply: mail.Reply{
			Code: 450, Enhanced: "4.7.1", Text: fmt.Sprintf("Greylisted, try again in %v", remaining),
		}}, nil
	}
	_, _, err = g.Store.Seen(ctx, greylistSet, key, passedTTL)
	return policy.Decision{}, err
}

// digitsPattern matches digits, which vary per message in the senders of many mailing lists.
var digitsPattern = regexp.MustCompile(`[0-9]+`)

// greylistKey returns the key for the mail in input: the client's network (large senders retry from other hosts), the
// sender without its varying parts, and the recipient.
func greylistKey(input *policy.Input) string {
	x := normalizeForCounting(input)
	client := x.ClientIP.String()
	if ip := x.ClientIP.Unmap(); ip.Is4() {
		if net, err := ip.Prefix(24); err == nil {
			client = net.Addr().String()
		}
	} else if ip == (netip.Addr{}) {
		client = "local"
	}
	x.Sender.Local = digitsPattern.ReplaceAllString(x.Sender.Local, "#")
	return strings.Join([]string{client, x.Sender.String(), x.Rcpt.String()}, " ")
}
