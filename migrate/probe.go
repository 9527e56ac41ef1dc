package migrate

import (
	"cmp"
	"context"
	"net/netip"
	"slices"
	"strings"
)

// ProbeServer is an installed mail server with its configuration.
type ProbeServer interface {
	// Subjects returns the names and addresses that the configuration mentions.
	Subjects() ProbeSubjects
	// Query returns one answer for each probe, in order. It must not send or deliver mail, or change the server's
	// queue. It returns an error only if the program cannot be asked at all.
	Query(ctx context.Context, probes []Probe) ([]ProbeResult, error)
	// UnobservableChanges lists the changes to outbound mail that Query cannot show.
	UnobservableChanges() []string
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
	text := "from=<" + p.Sender + "> to=<" + p.Recipient + "> client=" + cmp.Or(p.Name, "unknown") +
		"[" + p.Client.String() + "] helo=" + p.Helo + " listener=" + p.Listener
	if p.Login != "" {
		text += " login=" + p.Login
	}
	return text
}

// ProbeResult is what a server does with a probe.
type ProbeResult struct {
	// UnknownReason is the reason why there is no answer. If it is set, the other fields are ignored.
	UnknownReason string
	// Reply is the first 4xx or 5xx reply, or "" if the recipient is accepted.
	Reply string
	// Routes lists the final recipients of accepted mail, after rewriting and alias expansion. If it is empty,
	// the routes are unknown and the probe does not count as a match.
	Routes []ProbeRoute
	// Reason explains a deferred route, if that is known. It is not compared.
	Reason string
	// Sender is the envelope sender after rewriting, or "" if it is null or unknown.
	Sender string
	// Outbound is the message as it leaves for a remote host, or nil if that is unknown.
	Outbound *OutboundMessage
}

// OutboundMessage is what a remote host receives. An empty field is unknown, except that Complete makes an empty Sender the null
// sender.
type OutboundMessage struct {
	Sender     string
	Recipients []string
	// Header lists header fields as "Name: value", without Received. Unless Complete is set, there may be others.
	Header   []string
	Complete bool
}

// Author returns the address in the From header of the probe's message.
func (p Probe) Author() string { return cmp.Or(p.Sender, p.Recipient) }

// Header returns the header fields of the probe's message. No server needs to add any.
func (p Probe) Header() []string {
	return []string{
		"From: " + p.Author(), "To: " + p.Recipient, "Subject: probe", "Date: Mon, 1 Jan 2024 00:00:00 +0000", "Message-ID: <probe@" + outsideDomain + ">",
	}
}

// UnfoldHeaderFields returns the unfolded fields of a header as values for OutboundMessage.Header.
func UnfoldHeaderFields(header string) (fields []string) {
	for field := range strings.Lines(strings.NewReplacer("\r\n ", " ", "\r\n\t", " ", "\n ", " ", "\n\t", " ").Replace(header)) {
		field = strings.Join(strings.Fields(field), " ")
		if field != "" && !strings.HasPrefix(strings.ToLower(field), "received:") {
			fields = append(fields, field)
		}
	}
	return fields
}

// Difference compares f, the message as the old server sends it, with other. It describes the first difference in the
// sender, the recipients or the header from both sides, or returns two empty strings. Unless f.Complete is set, only
// the parts that f has are compared.
func (f *OutboundMessage) Difference(other *OutboundMessage) (before, after string) {
	if f == nil || other == nil {
		return "", ""
	}
	if (f.Sender != "" || f.Complete) && !strings.EqualFold(f.Sender, other.Sender) {
		return "sent from " + cmp.Or(f.Sender, "<>"), "sent from " + cmp.Or(other.Sender, "<>")
	}
	onlyBefore := missingFrom(other.Recipients, f.Recipients)
	onlyAfter := missingFrom(f.Recipients, other.Recipients)
	if f.Recipients != nil && onlyBefore+onlyAfter != "" {
		return "addressed to " + cmp.Or(onlyBefore, "no other recipient"), "addressed to " + cmp.Or(onlyAfter, "no other recipient")
	}
	onlyBefore = missingFrom(other.Header, f.Header)
	onlyAfter = missingFrom(f.Header, other.Header)
	if onlyBefore != "" || (f.Complete && onlyAfter != "") {
		if name, _, _ := strings.Cut(onlyBefore, ":"); !f.Complete {
			onlyAfter = missingFrom(f.Header, slices.DeleteFunc(slices.Clone(other.Header), func(field string) bool {
				return !strings.HasPrefix(field, name+":")
			}))
		}
		return "sent with " + cmp.Or(onlyBefore, "no other header"), "sent with " + cmp.Or(onlyAfter, "no such header")
	}
	if f.Complete && len(f.Header) != len(other.Header) { // one of them repeats a field
		return "sent with " + strings.Join(f.Header, ", "), "sent with " + strings.Join(other.Header, ", ")
	}
	return "", ""
}

// missingFrom returns the items that list lacks, ignoring case, separated by commas.
func missingFrom(list, items []string) string {
	return strings.Join(slices.DeleteFunc(slices.Clone(items), func(item string) bool {
		return slices.ContainsFunc(list, func(other string) bool { return strings.EqualFold(item, other) })
	}), ", ")
}

// ProbeRoute is a final recipient and where its mail goes.
type ProbeRoute struct {
	// Address is ignored unless Hop is a remote host, because programs name mailboxes in different ways.
	Address string
	// Hop is one of the constants below, or the result of HostHop or MX for the first next hop.
	Hop string
}

// Values of ProbeRoute.Hop for mail that does not go to a remote host. HopLocal stands for a mailbox, file, command or
// Unix socket.
const (
	HopLocal     = "local"
	HopBounced   = "bounced"
	HopDeferred  = "deferred"
	HopDiscarded = "discarded"
	HopHeld      = "held"
)

// HostHop returns the ProbeRoute.Hop for a host name or IP address that is used without an MX lookup. An empty port
// means 25.
func HostHop(name, port string) string {
	return "[" + strings.ToLower(name) + "]:" + cmp.Or(port, "25")
}

// MXHop returns the ProbeRoute.Hop for the mail exchangers of a domain. An empty port means 25.
func MXHop(domain, port string) string { return strings.ToLower(domain) + ":" + cmp.Or(port, "25") }

// destinations returns the distinct routes of an answer as sorted text. Discarded recipients are omitted
// unless there are no others.
func (a ProbeResult) destinations() []string {
	var all []string
	for _, r := range a.Routes {
		switch {
		case strings.Contains(r.Hop, ":"):
			all = append(all, strings.ToLower(r.Address)+" via "+r.Hop)
		case r.Hop != HopDiscarded:
			all = append(all, r.Hop)
		}
	}
	if len(all) == 0 {
		return []string{HopDiscarded}
	}
	slices.Sort(all)
	return slices.Compact(all)
}

// String describes the answer in one line.
func (a ProbeResult) String() string {
	switch {
	case a.UnknownReason != "":
		return "unknown: " + a.UnknownReason
	case a.Reply != "":
		return "refused with " + a.Reply
	case len(a.Routes) == 0:
		return "accepted"
	case a.Reason != "":
		return "accepted (" + strings.Join(a.destinations(), ", ") + "): " + a.Reason
	}
	return "accepted (" + strings.Join(a.destinations(), ", ") + ")"
}

// ProbeOutcome is the result of comparing two answers.
type ProbeOutcome int

// Outcomes of CompareProbeResults.
const (
	// ProbeNotCompared means that at least one answer is unknown or incomplete.
	ProbeNotCompared ProbeOutcome = iota
	ProbeSame
	// ReplyDiffers means that the replies differ in class, RouteDiffers that accepted mail goes elsewhere,
	// SenderDiffers that the rewritten sender differs, and MessageDiffers that only what the next hop receives does.
	ReplyDiffers
	RouteDiffers
	SenderDiffers
	MessageDiffers
)

// CompareProbeResults compares the old server's answer with the new configuration's. A rejection matches an acceptance
// by the old server that ends in a bounce.
func CompareProbeResults(before, after ProbeResult) ProbeOutcome {
	// class returns the first digit of a rejection, or "" if the probe was accepted.
	class := func(a ProbeResult) string { return a.Reply[:min(1, len(a.Reply))] }
	switch {
	case before.UnknownReason != "" || after.UnknownReason != "":
		return ProbeNotCompared
	case before.Reply == "" && class(after) == "5" && slices.Equal(before.destinations(), []string{HopBounced}):
		return ProbeSame
	case class(before) != class(after):
		return ReplyDiffers
	case before.Reply != "":
		return ProbeSame
	case len(before.Routes) == 0 || len(after.Routes) == 0:
		return ProbeNotCompared
	case !slices.Equal(before.destinations(), after.destinations()):
		return RouteDiffers
	case before.Sender != "" && !strings.EqualFold(before.Sender, after.Sender):
		return SenderDiffers
	}
	if difference, _ := before.Outbound.Difference(after.Outbound); difference != "" {
		return MessageDiffers
	}
	return ProbeSame
}
