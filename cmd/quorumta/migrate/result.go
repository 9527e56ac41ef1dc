package migrate

import (
	"maps"
	"net"
	"regexp"
	"slices"
	"strings"

	"quorumta/internal/config/migrate/logs"
)

// hop is where mail goes: a host, or the zero hop, a mailbox of this machine.
type hop struct{ host, port string }

func (h hop) String() string {
	switch {
	case h.host == "":
		return "a mailbox here"
	case h.port == "" || h.port == "25":
		return h.host
	}
	return net.JoinHostPort(h.host, h.port)
}

// result is what becomes of a recipient now.
type result struct {
	// reply refuses the client; "" where the mail is taken.
	reply string
	// by is the rule or the router that decides.
	by string
	// ways are where the mail goes, by the final recipient. It goes nowhere where there is none.
	ways map[string][]hop
	// looked: the DNS has named the hosts.
	looked bool
	// failure is why routers have no way for it, or for one in its place.
	failure string
	// waits: that failure is for now. blind: a question to the DNS had no answer.
	waits, blind bool
	// held: it waits for an operator.
	held bool
	// hangs are what the answer hangs on that no log can tell.
	hangs []string
}

// hops are where the mail of a final recipient of the log goes; nil: it does not go there.
func (n *result) hops(to string) []hop {
	to = strings.ToLower(to)
	if strings.Contains(to, "@") && !strings.HasPrefix(to, "|") && !strings.HasPrefix(to, "/") {
		return n.ways[to]
	}
	// A mailbox, a file or a command of this machine.
	for name, hops := range n.ways {
		if local, _, _ := strings.Cut(name, "@"); hops[0] == (hop{}) && (local == to || to == "" || to[0] == '|' || to[0] == '/') {
			return hops
		}
	}
	return nil
}

// goes says where the mail goes now.
func (n *result) goes() string {
	switch {
	case n.held:
		return "held"
	case len(n.ways) > 0:
		names := slices.Sorted(maps.Keys(n.ways))
		return "sent to " + n.ways[names[0]][0].String()
	case n.waits:
		return "kept waiting with " + n.failure
	case n.failure != "":
		return "returned to its sender with " + n.failure
	}
	return "thrown away"
}

// named are the addresses in a reply.
var named = regexp.MustCompile(`<[^<>]*>:? ?|\[[0-9a-fA-F.:]+\] ?`)

// refusal is a reply as it was given to many.
func refusal(reply string) string { return "refused with " + named.ReplaceAllString(reply, "") }

// differs says what was and what is; "" where both are the same.
func differs(r *logs.Recipient, now *result) (was, is string) {
	switch {
	case r.Refused != "" && now.reply != "":
		if r.Refused[0] == now.reply[0] {
			return "", ""
		}
		return refusal(r.Refused), "refused with " + now.reply
	case r.Refused != "":
		return refusal(r.Refused), "taken"
	case now.reply != "" && r.Failed:
		return "", "" // the sender hears it at once
	case now.reply != "":
		return "taken", "refused with " + now.reply
	case r.Unknown:
		if now.failure != "" && !now.waits && now.hops(r.To) == nil {
			return "", ""
		}
		return "returned to its sender", now.goes()
	case r.Discarded:
		if now.failure == "" && !now.held && len(now.ways) == 0 {
			return "", ""
		}
		return "thrown away", now.goes()
	}
	old := hop{strings.ToLower(strings.TrimSuffix(r.Host, ".")), r.Port}
	hops := now.hops(r.To)
	for _, h := range hops {
		if h.host == old.host && (old.port == "" || h.port == old.port) && !now.held {
			return "", ""
		}
	}
	if was = "sent to " + old.String(); hops != nil && !now.held {
		return was, "sent to " + hops[0].String()
	}
	if len(now.ways) > 0 && !now.held {
		return was, "sent to others: " + strings.Join(slices.Sorted(maps.Keys(now.ways)), ", ")
	}
	return was, now.goes()
}
