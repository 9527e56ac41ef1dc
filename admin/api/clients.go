package api

import (
	"fmt"
	"net/netip"
	"strings"
	"time"

	"quorumta/internal/textutil"
)

// ClientsRequest requests the clients whose mail is in the history.
type ClientsRequest struct {
	// Since defaults to the beginning of the history.
	Since *Time `json:"since,omitempty"`
	// Listeners and Networks, unless empty, select the mail that arrived at these listeners and from these networks.
	Listeners []string `json:"listeners,omitempty"`
	Networks  []string `json:"networks,omitempty"`
	// MaxSenders is how many of a client's senders in one domain are listed. The domain replaces a larger number.
	// 0 means 100.
	MaxSenders int `json:"max_senders,omitempty"`
	// Relay also evaluates the running rules for the mail. It fills in ClientList.Relay and MailClient.Relay, and makes
	// MailClient.Senders list the addresses that an entry of applications has to allow, including those in From.
	Relay bool `json:"relay,omitempty"`
}

// ClientList lists the clients that have sent accepted mail, busiest first.
type ClientList struct {
	Clients  []MailClient `json:"clients"`
	Messages uint64       `json:"messages"`
	// Since and Until are the period that the list covers. It begins with the first message, unless the history of
	// other mail from that time has expired. Since is nil if there is no mail.
	Since *Time `json:"since,omitempty"`
	Until Time  `json:"until"`
	// RetentionSeconds is keep.history.
	RetentionSeconds int64 `json:"retention_seconds"`
	// Applications is set if the caller may see only the mail of these applications.
	Applications []string `json:"applications,omitempty"`
	// Missing gives the reasons why clients or senders may be missing.
	Missing []string `json:"missing,omitempty"`
	// FailedLookups counts the addresses whose name is unknown because a DNS lookup failed.
	FailedLookups int `json:"failed_lookups,omitempty"`
	// Hostnames lists the host names of the nodes, in lowercase. They complete senders that lack a domain.
	Hostnames []string     `json:"hostnames,omitempty"`
	Relay     *RelayPolicy `json:"relay,omitempty"`
}

// RelayPolicy describes the parts of the running configuration that new entries of applications must fit into.
type RelayPolicy struct {
	// Declared lists the names in applications, and Keys those of the API keys.
	Declared []string `json:"declared,omitempty"`
	Keys     []string `json:"keys,omitempty"`
	// Rules describes policy.rcpt, in order.
	Rules []RelayRule `json:"rules,omitempty"`
	// Logins lists the users of the password tables that no entry names.
	Logins []string `json:"logins,omitempty"`
	// Networks lists the networks that the rules trust, and that no entry covers as a whole.
	Networks []TrustedNetwork `json:"networks,omitempty"`
	// Unexamined says which further networks or logins may exist.
	Unexamined []string `json:"unexamined,omitempty"`
}

// TrustedNetwork is a network whose clients may relay.
type TrustedNetwork struct {
	Network netip.Prefix `json:"network"`
	// Source is where it is listed, such as "nets.trusted", and Comment is the comment that it has there.
	Source  string `json:"source"`
	Comment string `json:"comment,omitempty"`
}

// RelayRule describes a recipient rule.
type RelayRule struct {
	Name string `json:"name"`
	// MayRefuse is set if the rule can stop or delay mail, and HasEffects if it does more than reach a verdict.
	MayRefuse  bool `json:"may_refuse,omitempty"`
	HasEffects bool `json:"has_effects,omitempty"`
	// IsComputed is set if an expression returns the verdict, usually from a table.
	IsComputed bool `json:"computed,omitempty"`
	// IsRestrictive is set if the rule tests more than who the client is.
	IsRestrictive bool `json:"restrictive,omitempty"`
}

// ClientRelay says what the running configuration does with the past mail of a client.
type ClientRelay struct {
	// Declared is the entry of applications that identifies the client, and Disallowed lists some of the client's
	// senders that it does not allow. Assigned is the application that a rule names.
	Declared   string   `json:"declared,omitempty"`
	Disallowed []string `json:"disallowed,omitempty"`
	Assigned   string   `json:"assigned,omitempty"`
	// Accepting lists the rules that accept the mail whatever its recipient is. Rejecting lists those that would
	// reject it without them.
	Accepting []string `json:"accepting,omitempty"`
	Rejecting []string `json:"rejecting,omitempty"`
	// HasRelayed is set if only those rules accept some of the mail, and not because anyone may write to its recipient.
	// IsInbound is set if only they accept mail that anyone could have sent.
	HasRelayed bool `json:"relayed,omitempty"`
	IsInbound  bool `json:"inbound,omitempty"`
	// NeedsCertificate is set if the rules accept the mail only because of the client's certificate.
	NeedsCertificate bool `json:"needs_certificate,omitempty"`
	// IsUnexplained is set if the rules accept some of the mail only after a query to another server, or not at all.
	IsUnexplained bool `json:"unexplained,omitempty"`
	// HasMalformedAuthor is set if a From header had no valid address.
	HasMalformedAuthor bool `json:"malformed_author,omitempty"`
}

// MailClient summarizes the mail from one IP address with one login, certificate and application.
type MailClient struct {
	// Address is "" for a program on a Unix socket.
	Address     string `json:"address"`
	Login       string `json:"login,omitempty"`
	Certificate string `json:"certificate,omitempty"`
	// Application is the name of the API key, which Login repeats, or "" for an SMTP client. Owner is the
	// application that the mail belongs to, as in Acceptance.
	Application string `json:"application,omitempty"`
	Owner       string `json:"owner,omitempty"`
	// Name is the forward-confirmed reverse DNS name, and Helo the name that the client last claimed.
	Name      string   `json:"name,omitempty"`
	Helo      string   `json:"helo,omitempty"`
	Listeners []string `json:"listeners"`

	Messages   uint64 `json:"messages"`
	Recipients uint64 `json:"recipients"`
	Bytes      uint64 `json:"bytes"`
	First      Time   `json:"first"`
	Last       Time   `json:"last"`
	// TLSMessages counts the messages that arrived over TLS, and TLS is the version and cipher suite of the last one.
	TLSMessages uint64 `json:"tls_messages"`
	TLS         string `json:"tls,omitempty"`
	// Senders holds the envelope senders as policy.rcpt saw them, most frequent first.
	Senders []ClientSender `json:"senders"`
	Relay   *ClientRelay   `json:"relay,omitempty"`
}

// ClientSender is an envelope sender, or a domain that stands for many. Exactly one of Address and Domain is set.
type ClientSender struct {
	// Address is "<>" for the null sender.
	Address  string `json:"address,omitempty"`
	Domain   string `json:"domain,omitempty"`
	Messages uint64 `json:"messages"`
}

// String returns the address, or "@" and the domain.
func (s ClientSender) String() string {
	if s.Domain != "" {
		return "@" + s.Domain
	}
	return s.Address
}

// Credential describes how the client authenticated, or returns "" if it did not.
func (c *MailClient) Credential() string {
	switch {
	case c.Application != "":
		return "API key " + c.Application
	case c.Login == "" && c.Certificate != "":
		return "certificate " + c.Certificate
	}
	return c.Login
}

// TLSUse returns "always", "never" or the share of the client's messages that arrived over TLS.
func (c *MailClient) TLSUse() string {
	switch c.TLSMessages {
	case 0:
		return "never"
	case c.Messages:
		return "always"
	}
	return fmt.Sprintf("%d of %d", c.TLSMessages, c.Messages)
}

// month is the period that a history must cover to include monthly jobs.
const month = 31 * 24 * time.Hour

// DescribeCoverage returns sentences that say how much history the list is based on, and what it may lack.
func (l *ClientList) DescribeCoverage(zone *time.Location) []string {
	const layout = "2006-01-02 15:04 MST"
	retention := time.Duration(l.RetentionSeconds) * time.Second
	retained := "The history is retained for " + formatPeriod(retention) + " (keep.history)."
	notes := []string{"The history has no matching mail. " + retained}
	if l.Since != nil {
		period := l.Until.Sub(l.Since.Time)
		notes = []string{fmt.Sprintf("Based on %s of history, from %s to %s: %s from %s.", formatPeriod(period),
			l.Since.In(zone).Format(layout), l.Until.In(zone).Format(layout),
			textutil.FormatCount(l.Messages, "accepted message"), textutil.FormatCount(uint64(len(l.Clients)), "client"))}
		if period < month {
			notes = append(notes, "Clients that send rarely, such as monthly jobs, may be missing. "+retained)
		}
	}
	if len(l.Applications) > 0 {
		notes = append(notes, "Only the mail of these applications is included: "+strings.Join(l.Applications, ", ")+".")
	}
	for _, reason := range l.Missing {
		notes = append(notes, "The list is incomplete: "+reason+".")
	}
	if l.FailedLookups > 0 {
		notes = append(notes, "The DNS name is unknown for "+textutil.FormatCount(uint64(l.FailedLookups), "client")+", because the lookup failed.")
	}
	return notes
}

// formatPeriod formats d in whole days, hours or minutes, rounding down.
func formatPeriod(d time.Duration) string {
	switch {
	case d >= 48*time.Hour:
		return textutil.FormatCount(uint64(d/(24*time.Hour)), "day")
	case d >= time.Hour:
		return textutil.FormatCount(uint64(d/time.Hour), "hour")
	case d >= time.Minute:
		return textutil.FormatCount(uint64(d/time.Minute), "minute")
	}
	return "less than a minute"
}
