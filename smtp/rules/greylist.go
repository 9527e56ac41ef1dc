package rules

import (
	"context"
	"fmt"
	"net/netip"
	"regexp"
	"strings"
	"time"

	"quorumta/internal/policy"
	"quorumta/mail"
)

// Greylist has clients come again: those whose network, sender and recipient were not there
// before. Programs that send spam often do not.
type Greylist struct {
	// For is how long a new one has to wait.
	For    time.Duration
	Memory Memory
}

// Memory remembers for the whole cluster. It answers soon, whoever is silent.
type Memory interface {
	// Seen notes that a key of a set was seen, to be remembered for the time keep at least, and
	// returns for how long it has been known.
	Seen(ctx context.Context, set, key string, keep time.Duration) (age time.Duration, known bool, err error)
}

// GreylistSet is the name of the set in which greylists remember.
const GreylistSet = "greylist"

const (
	// chance is for how long a client may stay away before it is new again, and trust for how
	// long one is known that has come again, after its last mail.
	chance, trust = 2 * 24 * time.Hour, 35 * 24 * time.Hour
	// greylistTime bounds a question.
	greylistTime = 10 * time.Second
)

// decide defers mail that is new.
func (g *Greylist) decide(f *policy.Facts) (policy.Decision, error) {
	ctx, cancel := context.WithTimeout(context.Background(), greylistTime)
	defer cancel()
	key := greylistKey(f)
	age, known, err := g.Memory.Seen(ctx, GreylistSet, key, chance)
	if err != nil {
		return policy.Decision{}, fmt.Errorf("greylist: %w", err)
	}
	if !known || age < g.For {
		left := max(g.For-max(age, 0), time.Second).Round(time.Second)
		return policy.Decision{Do: policy.Defer, Reply: mail.Reply{
			Code: 450, Enhanced: "4.7.1", Text: fmt.Sprintf("Greylisted, try again in %v", left),
		}}, nil
	}
	_, _, err = g.Memory.Seen(ctx, GreylistSet, key, trust)
	return policy.Decision{}, err
}

// numbers differ from message to message in the senders of many lists.
var numbers = regexp.MustCompile(`[0-9]+`)

// greylistKey is what is remembered of mail: the client's network, for big senders try again
// from another host, the sender without what changes each time, and the recipient.
func greylistKey(f *policy.Facts) string {
	x := Counted(f)
	client := x.ClientIP.String()
	if ip := x.ClientIP.Unmap(); ip.Is4() {
		if net, err := ip.Prefix(24); err == nil {
			client = net.Addr().String()
		}
	} else if ip == (netip.Addr{}) {
		client = "local"
	}
	x.Sender.Local = numbers.ReplaceAllString(x.Sender.Local, "#")
	return strings.Join([]string{client, x.Sender.String(), x.Rcpt.String()}, " ")
}
