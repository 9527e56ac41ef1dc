package api

import (
	"context"
	"fmt"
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
			l.Since.In(zone).Format(layout), l.Until.In(zone).Format(layout), textutil.FormatCount(l.Messages, "accepted message"), textutil.FormatCount(uint64(len(l.Clients)), "client"))}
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

// Clients reads the history and returns the clients that have sent mail.
func (c *Client) Clients(ctx context.Context, q ClientsRequest) (*ClientList, error) {
	return call(ctx, c, ProcClientList, &q)
}
