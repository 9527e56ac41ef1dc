// Package probe defines the questions that are put to both an old mail server and a new configuration, derives
// them from the old configuration, and compares the answers. It serves "quorumta import compare" and the
// differential tests. Each importer implements Server for its program.
package probe

import (
	"cmp"
	"context"
	"net/netip"
	"slices"
	"strings"
)

// Server is an installed mail server with its configuration.
type Server interface {
	// Subjects returns the names and addresses that the configuration mentions.
	Subjects() Subjects
	// Query returns one answer for each probe, in order. It must not send or deliver mail, or change the server's
	// queue. It returns an error only if the program cannot be asked at all.
	Query(ctx context.Context, probes []Probe) ([]Answer, error)
}

// Probe is a message with one recipient, offered over an unencrypted connection.
type Probe struct {
	// Listener is the host:port or :port that the client connects to.
	Listener string `json:"listener"`
	// Client is the client's IP address, and Name its verified reverse DNS name, or "" if it has none.
	Client netip.Addr `json:"client"`
	Name   string     `json:"name,omitempty"`
	Helo   string     `json:"helo"`
	// Login is the authenticated user, or "".
	Login string `json:"login,omitempty"`
	// Sender is "" for the null sender.
	Sender    string `json:"sender"`
	Recipient string `json:"recipient"`
}

// String describes the probe in one line.
func (p Probe) String() string {
	text := "from=<" + p.Sender + "> to=<" + p.Recipient + "> client=" + cmp.Or(p.Name, "unknown") + "[" + p.Client.String() + "] helo=" + p.Helo + " listener=" + p.Listener
	if p.Login != "" {
		text += " login=" + p.Login
	}
	return text
}

// Answer is what a server does with a probe.
type Answer struct {
	// Unknown is the reason why there is no answer. If it is set, the other fields are ignored.
	Unknown string
	// Reply is the first 4xx or 5xx reply, or "" if the recipient is accepted.
	Reply string
	// Routes lists the final recipients of accepted mail, after rewriting and alias expansion. If it is empty,
	// the routes are unknown and the probe does not count as a match.
	Routes []Route
	// Sender is the envelope sender after rewriting, or "" if it is null or unknown.
	Sender string
}

// Route is a final recipient and where its mail goes.
type Route struct {
	// Address is ignored unless Hop is a remote host, because programs name mailboxes in different ways.
	Address string
	// Hop is one of the constants below, or the result of Host or MX for the first next hop.
	Hop string
}

// Values of Route.Hop for mail that does not go to a remote host. Local stands for a mailbox, file, command or
// Unix socket.
const (
	Local     = "local"
	Bounced   = "bounced"
	Deferred  = "deferred"
	Discarded = "discarded"
	Held      = "held"
)

// Host returns the Route.Hop for a host name or IP address that is used without an MX lookup. An empty port
// means 25.
func Host(name, port string) string { return "[" + strings.ToLower(name) + "]:" + cmp.Or(port, "25") }

// MX returns the Route.Hop for the mail exchangers of a domain. An empty port means 25.
func MX(domain, port string) string { return strings.ToLower(domain) + ":" + cmp.Or(port, "25") }

// destinations returns the distinct routes of an answer as sorted text. Discarded recipients are omitted
// unless there are no others.
func (a Answer) destinations() []string {
	var all []string
	for _, r := range a.Routes {
		switch {
		case strings.Contains(r.Hop, ":"):
			all = append(all, strings.ToLower(r.Address)+" via "+r.Hop)
		case r.Hop != Discarded:
			all = append(all, r.Hop)
		}
	}
	if len(all) == 0 {
		return []string{Discarded}
	}
	slices.Sort(all)
	return slices.Compact(all)
}

// String describes the answer in one line.
func (a Answer) String() string {
	switch {
	case a.Unknown != "":
		return "unknown: " + a.Unknown
	case a.Reply != "":
		return "refused with " + a.Reply
	case len(a.Routes) == 0:
		return "accepted"
	}
	return "accepted (" + strings.Join(a.destinations(), ", ") + ")"
}

// Outcome is the result of comparing two answers.
type Outcome int

// Outcomes of Compare.
const (
	// NotCompared means that at least one answer is unknown or incomplete.
	NotCompared Outcome = iota
	Same
	// OtherReply means that the replies differ in class, OtherRoute that accepted mail goes elsewhere, and
	// OtherSender that only the rewritten sender differs.
	OtherReply
	OtherRoute
	OtherSender
)

// Compare compares the old server's answer with the new configuration's. A rejection matches an acceptance
// by the old server that ends in a bounce.
func Compare(before, after Answer) Outcome {
	class := func(a Answer) string { return a.Reply[:min(1, len(a.Reply))] }
	switch {
	case before.Unknown != "" || after.Unknown != "":
		return NotCompared
	case before.Reply == "" && class(after) == "5" && slices.Equal(before.destinations(), []string{Bounced}):
		return Same
	case class(before) != class(after):
		return OtherReply
	case before.Reply != "":
		return Same
	case len(before.Routes) == 0 || len(after.Routes) == 0:
		return NotCompared
	case !slices.Equal(before.destinations(), after.destinations()):
		return OtherRoute
	case before.Sender != "" && !strings.EqualFold(before.Sender, after.Sender):
		return OtherSender
	}
	return Same
}
