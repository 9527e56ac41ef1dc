package presenter

import (
	"cmp"
	"time"

	"quorumta/admin/api"
)

// Clients is the data of the clients page.
type Clients struct {
	// Notes say how much history the list is based on.
	Notes []string
	Rows  []ClientRow
}

// ClientRow is one client. Senders holds its most frequent senders, and MoreSenders the others.
type ClientRow struct {
	Address, Name, Login, Owner     Line
	TLS, Messages, Recipients, Last string
	Senders, MoreSenders            Line
}

// The limits of the clients page: its rows, and the senders of a row that are shown at once and on request.
const (
	maxClientRows    = 2000
	maxShownSenders  = 3
	maxFoldedSenders = 100
)

// NewClientsPage builds the clients page.
func NewClientsPage(c Clock, list *api.ClientList) Clients {
	var out Clients
	for _, note := range list.DescribeCoverage(time.UTC) {
		out.Notes = append(out.Notes, c.Localize(note))
	}
	if len(list.Clients) > maxClientRows {
		out.Notes = append(out.Notes, "Showing the busiest "+FormatCount(maxClientRows)+" clients. The command quorumta clients lists all.")
	}
	for i := range list.Clients[:min(len(list.Clients), maxClientRows)] {
		out.Rows = append(out.Rows, clientRow(c, &list.Clients[i]))
	}
	return out
}

// clientRow builds the row of a client.
func clientRow(c Clock, m *api.MailClient) ClientRow {
	row := ClientRow{
		Address: NewLine("Local program"), Name: NewLine(Untrusted(m.Name)), Login: NewLine(Untrusted(cmp.Or(m.Credential(), "–"))),
		TLS: m.TLSUse(), Messages: FormatCount(m.Messages), Recipients: FormatCount(m.Recipients), Last: c.At(m.Last.Time),
	}
	if m.Address != "" {
		row.Address = NewLine(NameLink(SearchURL(Term("client", m.Address)), m.Address))
	}
	if m.Name == "" && m.Helo != "" {
		row.Name = NewLine("HELO ", Untrusted(m.Helo))
	}
	row.Owner = NewLine(NameLink(SearchURL(Term("application", m.Owner)), m.Owner))
	senders := make([]Piece, len(m.Senders))
	for i, s := range m.Senders {
		senders[i] = Untrusted(s.String())
	}
	shown := min(len(senders), maxShownSenders)
	row.Senders = joinList(shown, senders[:shown])
	row.MoreSenders = joinList(maxFoldedSenders, senders[shown:])
	return row
}
