package importcmd

import (
	"maps"
	"net"
	"regexp"
	"slices"
	"strings"

	"quorumta/migrate"
	"quorumta/policy"
)

// hop is a next hop. The zero value stands for a local mailbox.
type hop struct{ host, port string }

// String returns the host, with the port unless it is 25, or a description of a local mailbox.
func (h hop) String() string {
	switch {
	case h.host == "":
		return "a local mailbox"
	case h.port == "" || h.port == "25":
		return h.host
	}
	return net.JoinHostPort(h.host, h.port)
}

// evaluationFailed takes the place of the deciding rule if the new configuration defers mail because of an error.
// That never counts as the same result.
const evaluationFailed = "evaluation failed"

// routingResult is what the new configuration does with a recipient.
type routingResult struct {
	// reply is the negative SMTP reply, or "" if the mail is accepted.
	reply string
	// decidedBy names the rule or router that decided.
	decidedBy string
	// nextHops holds the next hops of each final recipient. It is empty if the mail is not delivered.
	nextHops map[string][]hop
	// routes lists what happens to each final recipient, and sender is the rewritten envelope sender.
	routes []migrate.ProbeRoute
	sender string
	// form is what the remote next hops receive, if the content is known.
	form *migrate.OutboundMessage
	// usedDNS is set if the next hops came from DNS.
	usedDNS bool
	// failure is the routing error for the recipient or one of its expansions.
	failure string
	// deferred is set if failure is temporary, and dnsFailed if a DNS query failed.
	deferred, dnsFailed bool
	// held is set if the mail is put on hold.
	held bool
	// unknowns lists the information missing from the logs on which the result depends.
	unknowns []string
}

// hopsFor returns the next hops for a final recipient in the log, or nil if that recipient would not receive
// the mail.
func (r *routingResult) hopsFor(to string) []hop {
	to = strings.ToLower(to)
	if strings.Contains(to, "@") && !strings.HasPrefix(to, "|") && !strings.HasPrefix(to, "/") {
		return r.nextHops[to]
	}
	// The recipient is a local mailbox, file or command.
	for name, hops := range r.nextHops {
		if local, _, _ := strings.Cut(name, "@"); hops[0] == (hop{}) && (local == to || to == "" || to[0] == '|' || to[0] == '/') {
			return hops
		}
	}
	return nil
}

// isFilteredBy reports whether the mail goes to a content filter that may connect from the given IP address.
func (r *routingResult) isFilteredBy(ip string) bool {
	if !strings.HasPrefix(r.decidedBy, "router "+policy.FilterVar) {
		return false
	}
	for _, hops := range r.nextHops {
		if slices.ContainsFunc(hops, func(h hop) bool { return h.host == ip }) {
			return true
		}
	}
	return net.ParseIP(ip).IsLoopback()
}

// describe returns a phrase for what happens to accepted mail, such as "held" or "sent to HOST".
func (r *routingResult) describe() string {
	switch {
	case r.held:
		return "held"
	case len(r.nextHops) > 0:
		names := slices.Sorted(maps.Keys(r.nextHops))
		return "sent to " + r.nextHops[names[0]][0].String()
	case r.deferred:
		return "deferred with " + r.failure
	case r.failure != "":
		return "bounced with " + r.failure
	}
	return "discarded"
}

// addressInReply matches the email and IP addresses in an SMTP reply.
var addressInReply = regexp.MustCompile(`<[^<>]*>:? ?|\[[0-9a-fA-F.:]+\] ?`)

// describeRejection describes a negative reply without its addresses, so that similar rejections can be
// grouped.
func describeRejection(reply string) string {
	return "refused with " + addressInReply.ReplaceAllString(reply, "")
}

// describeDifference describes the logged outcome and the new result for a recipient. It returns two empty
// strings if they are equivalent.
func describeDifference(r *migrate.LogRecipient, newResult *routingResult) (before, after string) {
	switch {
	case r.Rejection != "" && newResult.reply != "":
		// Rejections are equivalent if both are 4xx or both are 5xx.
		if r.Rejection[0] == newResult.reply[0] && newResult.decidedBy != evaluationFailed {
			return "", ""
		}
		return describeRejection(r.Rejection), "refused with " + newResult.reply
	case r.Rejection != "":
		return describeRejection(r.Rejection), "accepted"
	case strings.HasPrefix(newResult.reply, "5") && r.Failed:
		return "", "" // the mail still fails; the sender only learns it sooner
	case newResult.reply != "":
		return "accepted", "refused with " + newResult.reply
	case r.Unroutable:
		if newResult.failure != "" && !newResult.deferred && newResult.hopsFor(r.To) == nil {
			return "", ""
		}
		return "bounced", newResult.describe()
	case r.Discarded:
		if newResult.failure == "" && !newResult.held && len(newResult.nextHops) == 0 {
			return "", ""
		}
		return "discarded", newResult.describe()
	}
	old := hop{strings.ToLower(strings.TrimSuffix(r.Host, ".")), r.Port}
	hops := newResult.hopsFor(r.To)
	for _, h := range hops {
		if h.host == old.host && (old.port == "" || h.port == old.port) && !newResult.held {
			return "", ""
		}
	}
	before = "sent to " + old.String()
	if hops != nil && !newResult.held {
		return before, "sent to " + hops[0].String()
	}
	if len(newResult.nextHops) > 0 && !newResult.held {
		return before, "sent to other recipients: " + strings.Join(slices.Sorted(maps.Keys(newResult.nextHops)), ", ")
	}
	return before, newResult.describe()
}
