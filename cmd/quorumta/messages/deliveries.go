package messages

import (
	"cmp"
	"context"
	"encoding/json"
	"strings"

	"quorumta/internal/admin/api"
	"quorumta/mail"
)

// delivery is what came of one attempt for one recipient, in the words of cPanel's reports
// ("track delivery"), which other panels read too.
type delivery struct {
	// Type is success, defer, failure or inprogress.
	Type  string         `json:"type"`
	MsgID mail.MessageID `json:"msgid"`
	sent
	Recipient string `json:"recipient"`
	way
	Size int64 `json:"size"`
	// Message is what the server has said, or the kind of error.
	Message    string `json:"message,omitempty"`
	SendTime   int64  `json:"sendunixtime"`
	ActionTime int64  `json:"actionunixtime"`
	Subject    string `json:"subject,omitempty"`
	HeaderID   string `json:"header_id,omitempty"`
}

// sent is by whom a message came.
type sent struct {
	Sender     string `json:"sender"`
	SenderAuth string `json:"senderauth,omitempty"`
	SenderIP   string `json:"senderip,omitempty"`
	SenderHost string `json:"senderhost,omitempty"`
	Domain     string `json:"domain,omitempty"`
}

// way is where a recipient's mail went.
type way struct {
	Router    string `json:"router,omitempty"`
	Transport string `json:"transport,omitempty"`
	Host      string `json:"host,omitempty"`
	IP        string `json:"ip,omitempty"`
}

// outcomes are the types of events that a report has.
var outcomes = map[string]string{
	"delivered": "success", "deferred": "defer", "failed": "failure", "expired": "failure", "in_doubt": "inprogress",
}

// mostBirths is how many messages a report remembers; of others it asks again.
const mostBirths = 10_000

// reporter turns events into deliveries.
type reporter struct {
	show   func(mail.MessageID) ([]api.Event, error)
	births map[mail.MessageID]api.Event
}

func newReporter(ctx context.Context, client *api.Client) *reporter {
	return &reporter{births: map[mail.MessageID]api.Event{}, show: func(id mail.MessageID) ([]api.Event, error) {
		shown, err := client.Show(ctx, api.ShowRequest{ID: id})
		if err != nil {
			return nil, err
		}
		return shown.History, nil
	}}
}

// of is the delivery that an event tells of; nil where it tells of none.
func (r *reporter) of(e *api.Event) (*delivery, error) {
	if e.Event == "accepted" {
		r.keep(e)
		return nil, nil
	}
	kind := outcomes[e.Event]
	if kind == "" || e.Event == "in_doubt" && e.Node == "" { // nobody has tried: its client was told to send it again
		return nil, nil
	}
	birth, err := r.birth(e.ID)
	if err != nil {
		return nil, err
	}
	d := &delivery{Type: kind, MsgID: e.ID, Recipient: e.Recipient, ActionTime: e.At.Unix()}
	if a := e.Attempted; a != nil {
		d.Router, d.Transport, d.Host, d.IP, d.Message = a.Router, a.Transport, a.Host, a.IP, cmp.Or(a.Reply, a.Error)
	}
	if b := birth.Born; b != nil {
		d.Sender, d.SenderAuth, d.SenderIP, d.SenderHost = b.From, b.Login, b.Client, b.Helo
		d.Size, d.Subject, d.HeaderID, d.SendTime = b.Size, b.Subject, b.HeaderID, birth.At.Unix()
		d.Domain = b.From[strings.LastIndexByte(b.From, '@')+1:]
	}
	return d, nil
}

func (r *reporter) keep(e *api.Event) {
	if len(r.births) >= mostBirths {
		clear(r.births)
	}
	r.births[e.ID] = *e
}

// birth is how a message was accepted, which may be before the first event that was asked for.
func (r *reporter) birth(id mail.MessageID) (api.Event, error) {
	if e, known := r.births[id]; known {
		return e, nil
	}
	history, err := r.show(id)
	if err != nil {
		return api.Event{}, err
	}
	for i := range history {
		if e := &history[i]; e.Event == "accepted" && e.ID == id {
			r.keep(e)
			return *e, nil
		}
	}
	return api.Event{}, nil // it was restored, or is being forgotten
}

// printer writes events as lines, or the deliveries among them.
func (c *Events) printer(ctx context.Context, client *api.Client, lines *json.Encoder) func(*api.Event) error {
	if !c.Deliveries {
		return func(e *api.Event) error { return lines.Encode(e) }
	}
	r := newReporter(ctx, client)
	return func(e *api.Event) error {
		d, err := r.of(e)
		if d == nil || err != nil {
			return err
		}
		return lines.Encode(d)
	}
}
