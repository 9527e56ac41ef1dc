package api

import (
	"cmp"
	"strings"
)

// PreviewRequest requests an impact preview: how a configuration would have handled past mail, compared with
// the node's current one.
type PreviewRequest struct {
	Text  string `json:"text"`
	Since Time   `json:"since"`
	// Until defaults to now.
	Until *Time `json:"until,omitempty"`
	// Details requests every decision that changes or cannot be predicted.
	Details bool `json:"details,omitempty"`
}

// Redacted returns the request without the configuration text, which contains secrets, for logging.
func (q PreviewRequest) Redacted() any {
	return struct {
		Since Time  `json:"since"`
		Until *Time `json:"until,omitempty"`
	}{q.Since, q.Until}
}

// PreviewPart is one message of the response stream. The last one holds the Preview.
type PreviewPart struct {
	// ReplayedUntil is the time up to which mail has been replayed.
	ReplayedUntil *Time      `json:"reached,omitempty"`
	Decisions     []Decision `json:"decisions,omitempty"`
	Preview       *Preview   `json:"forecast,omitempty"`
}

// Preview is the result of an impact preview. A decision concerns one recipient, or a client that was
// rejected before it named one.
type Preview struct {
	Since Time `json:"since"`
	Until Time `json:"until"`
	// Messages and Rejections count the replayed records. They involved Decisions decisions, of which Changed
	// would change and Unknown cannot be predicted.
	Messages   int `json:"messages"`
	Rejections int `json:"refusals"`
	Decisions  int `json:"decisions"`
	Changed    int `json:"changed"`
	Unknown    int `json:"unknown"`
	// Summary states those numbers in a sentence.
	Summary string `json:"summary"`
	// Changes is grouped by cause, and Unknowns by the missing information, largest group first.
	Changes  []PreviewEffect `json:"changes"`
	Unknowns []PreviewEffect `json:"unknowns"`
	// Unevaluated lists the changed settings that may affect mail but that the preview does not evaluate.
	Unevaluated []string `json:"unevaluated,omitempty"`
	// RejectedApplications describes the first declared applications of which most accepted recipients would be rejected.
	RejectedApplications []string `json:"rejected_applications,omitempty"`
	// Questions lists the questions that these effects raise.
	Questions []Question `json:"questions,omitempty"`
	// Notes say what was not replayed, one sentence each.
	Notes []string `json:"notes,omitempty"`
	// Before holds the recorded shares, and After the predicted ones.
	Before FailureRatios `json:"before"`
	After  FailureRatios `json:"after"`
	// Diff is the difference between the configurations, without secrets.
	Diff string `json:"diff"`
}

// FailureRatios holds two fractions: of recipients that are rejected, and of first attempts that are deferred or
// fail.
type FailureRatios struct {
	Rejected    float64 `json:"refused"`
	Undelivered float64 `json:"undelivered"`
}

// PreviewEffect is a group of decisions that change in the same way, or are unpredictable, for the same reason.
type PreviewEffect struct {
	// Kind is verdict, recipients, route, tls, sender, priority, header, signature, journal or unknown.
	Kind string `json:"kind"`
	// Text describes the effect in a sentence.
	Text      string `json:"text"`
	Decisions int    `json:"decisions"`
	Messages  int    `json:"messages"`
	// Before and After name the deciding rules or routers in each configuration.
	Before string `json:"before,omitempty"`
	After  string `json:"after,omitempty"`
	// Examples holds the first few decisions.
	Examples []Decision `json:"examples"`
	// Severity is that of the worst decision. It does not leave the node.
	Severity Severity `json:"-"`
	// LosesMail means that mail which was delivered would be accepted, and then be discarded, bounced, sent to other
	// recipients or sent with weaker TLS.
	LosesMail bool `json:"loses_mail,omitempty"`
}

// Decision is the outcome for one recipient under both configurations.
type Decision struct {
	At Time `json:"at"`
	// ID is "" for a rejection.
	ID        string `json:"id,omitempty"`
	Client    string `json:"client,omitempty"`
	From      string `json:"from"`
	Recipient string `json:"recipient,omitempty"`
	// Unknown names information that was not recorded. A side that depends on it is nil.
	Unknown string            `json:"unknown,omitempty"`
	Before  *RecipientOutcome `json:"before,omitempty"`
	After   *RecipientOutcome `json:"after,omitempty"`
}

// Describe describes the decision's sender, client and recipient and, for some kinds of effect, its new outcome.
func (d *Decision) Describe(kind string) string {
	text := "<" + d.From + "> from " + cmp.Or(d.Client, "this relay")
	if d.Recipient != "" {
		text += " to <" + d.Recipient + ">"
	}
	if d.After == nil {
		return text
	}
	switch {
	case kind == "verdict" && d.After.Reply != "":
		text += ": " + d.After.Reply
	case kind == "sender":
		from := d.After.Sender
		if len(d.After.To) > 0 {
			from = cmp.Or(d.After.To[0].Sender, from)
		}
		text += ": from <" + strings.TrimPrefix(from, "<>") + ">"
	case kind == "recipients":
		const maxListed = 3
		var to []string
		for _, w := range d.After.To[:min(len(d.After.To), maxListed)] {
			to = append(to, w.Address)
		}
		if len(d.After.To) > maxListed {
			to = append(to, "and more")
		}
		text += ": " + cmp.Or(strings.Join(to, ", "), "nobody")
	}
	return text
}

// RecipientOutcome is what a configuration does with a recipient.
type RecipientOutcome struct {
	// Action is accept, hold, discard, defer or reject.
	Action string `json:"do"`
	Rule   string `json:"rule,omitempty"`
	Reply  string `json:"reply,omitempty"`
	// ReachesUnrecordedStage means that the mail would get further than it actually did, and could still be rejected there.
	ReachesUnrecordedStage bool `json:"unseen,omitempty"`
	// The remaining fields describe accepted mail. Rules lists the rules that decided on or rewrote the
	// message. Header lists the fields that rules and routers add, and "-Name" for those they remove.
	Sender   string           `json:"sender,omitempty"`
	Priority int              `json:"priority,omitempty"`
	Rules    []string         `json:"rules,omitempty"`
	Header   []string         `json:"header,omitempty"`
	To       []RecipientRoute `json:"to,omitempty"`
	// Application is the name that a rule assigns, if any.
	Application string `json:"application,omitempty"`
	// Journal lists the archives that receive a journal report.
	Journal []string `json:"journal,omitempty"`
}

// RecipientRoute is a final recipient and its route.
type RecipientRoute struct {
	Address string `json:"address"`
	Router  string `json:"router,omitempty"`
	// Via names the hosts or the transport. Reply is set instead if routing defers or fails the mail.
	Via   string `json:"via,omitempty"`
	Reply string `json:"reply,omitempty"`
	// Sender is the outbound envelope sender if it differs from the accepted one; "<>" is the null sender.
	Sender string `json:"sender,omitempty"`
	// Header lists the fields that rewrite rules change, and Signatures the DKIM signatures and the ARC seal.
	// They are set only if the two configurations differ in these rules.
	Header     []string `json:"header,omitempty"`
	Signatures []string `json:"signatures,omitempty"`
}
