package notify

import (
	"fmt"
	"strings"
	"time"
	"unicode"

	"quorumta/admin/api"
	"quorumta/delivery/limit"
)

const (
	// maxLineBytes limits each text of an alert, and maxHeadlineBytes the part of the title that quotes one.
	maxLineBytes     = 600
	maxHeadlineBytes = 150
	// maxListedAlerts limits the alerts in the text of a notification.
	maxListedAlerts = 30
)

// status says what a notification reports.
type status string

const (
	statusFiring   status = "firing"
	statusResolved status = "resolved"
	statusTest     status = "test"
)

// origin describes the sender of a notification.
type origin struct {
	Cluster string `json:"cluster"`
	Node    string `json:"node"`
	Host    string `json:"host"`
	WebURL  string `json:"web_url,omitempty"`
	// application is set in a notification for its contacts.
	application string
}

// notification is a group of changes. Its JSON form is a public interface, which docs/alerts.md describes.
type notification struct {
	// Status and Severity are those of the first alert, which is the most important.
	Status   status `json:"status"`
	Severity string `json:"severity"`
	Title    string `json:"title"`
	Text     string `json:"text"`
	origin
	Time time.Time `json:"time"`
	// Active counts the active alerts, including those of earlier notifications.
	Active int         `json:"active"`
	Alerts []alertItem `json:"alerts"`

	// impact, unless empty, says which mail is stopped.
	impact string
	// purpose applies to the logins of mail channels.
	purpose limit.Purpose
}

// alertItem is one alert in a notification.
type alertItem struct {
	ID       string    `json:"id"`
	Name     string    `json:"name"`
	Status   status    `json:"status"`
	Severity string    `json:"severity"`
	Subject  string    `json:"subject,omitempty"`
	Nodes    []string  `json:"nodes,omitempty"`
	Summary  string    `json:"summary"`
	Reply    string    `json:"reply,omitempty"`
	Count    uint64    `json:"count,omitempty"`
	Revision int       `json:"revision,omitempty"`
	Action   string    `json:"action"`
	Manual   string    `json:"manual,omitempty"`
	Started  time.Time `json:"started"`
	Ended    time.Time `json:"ended,omitzero"`

	missed bool
}

// newNotification returns the notification about one or more changes.
func newNotification(from origin, changes []alertChange, active int, now time.Time) *notification {
	m := &notification{origin: from, Time: wholeSeconds(now), Active: active}
	for _, c := range changes {
		m.Alerts = append(m.Alerts, newAlertItem(c))
	}
	m.summarize()
	return m
}

// newTestNotification returns the notification of "quorumta test alert".
func newTestNotification(from origin, now time.Time) *notification {
	a := newAlertItem(alertChange{alert: api.Alert{
		ID: "QuorumtaTest", Name: "QuorumtaTest", Since: api.Time{Time: now},
		Summary: "Alerts from node " + from.Node + " reach this channel", Action: "None. An operator has run quorumta test alert.",
	}})
	a.Status = statusTest
	m := &notification{origin: from, Time: wholeSeconds(now), Alerts: []alertItem{a}}
	m.summarize()
	return m
}

// newAlertItem converts a change. Any of its texts can quote a remote server or a client.
func newAlertItem(c alertChange) alertItem {
	a := c.alert
	it := alertItem{
		ID: a.Key(), Name: a.Name, Status: statusFiring, Severity: "warning", Nodes: strings.Fields(sanitizeLine(a.Node)), Started: wholeSeconds(a.Since.Time),
		Subject: sanitizeLine(a.Subject), Summary: sanitizeLine(a.Summary), Reply: sanitizeLine(a.Reply), Action: sanitizeLine(a.Action),
		Count: a.Count, Revision: a.Revision + strings.Count(c.causes, " "),
	}
	if a.Critical {
		it.Severity = "critical"
	}
	if a.DocAnchor != "" {
		it.Manual = "docs/troubleshooting.md#" + sanitizeLine(a.DocAnchor)
	}
	if !c.endedAt.IsZero() {
		it.Status = statusResolved
		it.missed = c.missed
		it.Ended = wholeSeconds(c.endedAt)
	}
	return it
}

// setImpact opens the title and the text with a verdict, unless the first alert does so already.
func (m *notification) setImpact(impact string) {
	impact = sanitizeLine(impact)
	if !strings.HasPrefix(m.Alerts[0].Summary, impact) {
		m.impact = impact
		m.summarize()
	}
}

// summarize sets the fields that follow from the alerts.
func (m *notification) summarize() {
	first := m.Alerts[0]
	m.Status = first.Status
	m.Severity = first.Severity
	if m.impact != "" {
		first.Summary = m.impact + ". " + first.Summary
	}
	m.Title = "[" + m.Cluster + "] " + truncate(first.headline(), maxHeadlineBytes)
	if omittedCount := len(m.Alerts) - 1; omittedCount > 0 {
		m.Title += fmt.Sprintf(" (and %d more)", omittedCount)
	}
	var paragraphs []string
	for _, lines := range m.paragraphs(maxListedAlerts) {
		paragraphs = append(paragraphs, strings.Join(lines, "\n")+"\n")
	}
	m.Text = strings.Join(paragraphs, "\n")
}

// paragraphs returns the lines of the verdict, of each of the first limit alerts, and of a footer.
func (m *notification) paragraphs(limit int) (all [][]string) {
	if m.impact != "" {
		all = append(all, []string{m.impact + "."})
	}
	for _, a := range m.Alerts[:min(len(m.Alerts), limit)] {
		all = append(all, a.lines())
	}
	footer := []string{fmt.Sprintf("Sent by node %s (%s) of %s.", m.Node, m.Host, m.Cluster)}
	if omittedCount := len(m.Alerts) - limit; omittedCount > 0 {
		footer = append(footer, fmt.Sprintf("Further changes that are not listed here: %d.", omittedCount))
	}
	switch {
	case m.Status == statusTest:
	case m.application != "":
		footer = append(footer, fmt.Sprintf("You are a contact of application %[1]s. Run quorumta app show %[1]s for its current state.", m.application))
	default:
		footer = append(footer, fmt.Sprintf("Active alerts: %d. Run quorumta cluster status for the current state.", m.Active))
	}
	if m.WebURL != "" {
		footer = append(footer, "Web UI: "+m.WebURL)
	}
	return append(all, footer)
}

// headline returns the summary with the severity or status.
func (a alertItem) headline() string {
	label := string(a.Status)
	if a.Status == statusFiring {
		label = a.Severity
	}
	return strings.ToUpper(label) + ": " + a.Summary
}

// lines describes the alert. One that has ended asks for no action.
func (a alertItem) lines() []string {
	const layout = "2006-01-02 15:04:05 UTC"
	lines := []string{a.headline()}
	if !strings.Contains(a.Summary, a.Reply) {
		lines = append(lines, "Last reply: "+a.Reply)
	}
	if len(a.Nodes) > 0 {
		lines = append(lines, "Nodes: "+strings.Join(a.Nodes, ", "))
	}
	lines = append(lines, "Started: "+a.Started.Format(layout))
	if a.missed {
		lines = append(lines, "This problem ended before it could be announced.")
	}
	if a.Status == statusResolved {
		return append(lines, "Ended: "+a.Ended.Format(layout))
	}
	lines = append(lines, "Next step: "+a.Action)
	if a.Manual != "" {
		lines = append(lines, "Manual: "+a.Manual)
	}
	return lines
}

// wholeSeconds returns t in UTC, without fractions of a second.
func wholeSeconds(t time.Time) time.Time { return t.UTC().Truncate(time.Second) }

// sanitizeLine returns untrusted text as one line of printable characters, of at most maxLineBytes.
func sanitizeLine(text string) string {
	words := strings.FieldsFunc(strings.ToValidUTF8(text, "?"), func(r rune) bool { return r == ' ' || !unicode.IsPrint(r) })
	return truncate(strings.Join(words, " "), maxLineBytes)
}

// truncate shortens text to at most limit bytes.
func truncate(text string, limit int) string {
	if len(text) <= limit {
		return text
	}
	return strings.ToValidUTF8(text[:limit-len("...")], "") + "..."
}
