package queuecmd

import (
	"cmp"
	"context"
	"encoding/json"
	"strings"

	"quorumta/admin/api"
	"quorumta/mail"
)

// deliveryRecord is the outcome of one attempt for one recipient. It uses the field names of cPanel's "Track
// Delivery" reports, which other control panels also read.
type deliveryRecord struct {
	// Type is success, defer, failure, inprogress, dropped or sandboxed.
	Type  string         `json:"type"`
	MsgID mail.MessageID `json:"msgid"`

	// These fields identify the sender and client of a message.
	Sender     string `json:"sender"`
	SenderAuth string `json:"senderauth,omitempty"`
	SenderIP   string `json:"senderip,omitempty"`
	SenderHost string `json:"senderhost,omitempty"`
	Domain     string `json:"domain,omitempty"`

	Recipient string `json:"recipient"`

	// These fields describe the route that a delivery attempt took.
	Router    string `json:"router,omitempty"`
	Transport string `json:"transport,omitempty"`
	Host      string `json:"host,omitempty"`
	IP        string `json:"ip,omitempty"`

	Size int64 `json:"size"`
	// Message is the server's reply, or else the error category or why the mail was not sent.
	Message    string `json:"message,omitempty"`
	SendTime   int64  `json:"sendunixtime"`
	ActionTime int64  `json:"actionunixtime"`
	Subject    string `json:"subject,omitempty"`
	HeaderID   string `json:"header_id,omitempty"`
}

// deliveryTypes maps event types to delivery types. Other events are not reported.
var deliveryTypes = map[string]string{
	"delivered": "success", "deferred": "defer", "failed": "failure", "expired": "failure", "in_doubt": "inprogress",
	"dropped": "dropped", "sandboxed": "sandboxed",
}

// maxCachedMessages limits the reporter's cache of "accepted" events. Evicted events are fetched again.
const maxCachedMessages = 10_000

// deliveryConverter converts events into delivery records.
type deliveryConverter struct {
	show     func(mail.MessageID) ([]api.Event, error)
	accepted map[mail.MessageID]api.Event
}

// newDeliveryConverter returns a reporter that uses client to fetch message histories.
func newDeliveryConverter(ctx context.Context, client *api.Client) *deliveryConverter {
	return &deliveryConverter{accepted: map[mail.MessageID]api.Event{}, show: func(id mail.MessageID) ([]api.Event, error) {
		response, err := client.Call(ctx, api.ProcQueueShow, api.ShowRequest{ID: id})
		if err != nil {
			return nil, err
		}
		return response.History, nil
	}}
}

// originOf returns the "accepted" event of e's message, or nil if e is not the outcome of a delivery attempt.
func (r *deliveryConverter) originOf(e *api.Event) (*api.Event, error) {
	if e.Event == "accepted" {
		r.cacheAccepted(e)
		return nil, nil
	}
	if deliveryTypes[e.Event] == "" || (e.Event == "in_doubt" && e.Node == "") { // no attempt was made: the client was told to resubmit
		return nil, nil
	}
	accepted, err := r.acceptedEvent(e.ID)
	if err != nil {
		return nil, err
	}
	return &accepted, nil
}

// onlyDeliveries returns a function that passes only the outcomes of delivery attempts to write. It adds the details
// of the message except its other recipients, because the table has no row for its acceptance.
func (r *deliveryConverter) onlyDeliveries(write func(*api.NumberedEvent) error) func(*api.NumberedEvent) error {
	return func(e *api.NumberedEvent) error {
		accepted, err := r.originOf(&e.Event)
		if accepted == nil {
			return err
		}
		details := *orZero(accepted.Acceptance)
		details.To = nil
		e.Acceptance = &details
		return write(e)
	}
}

// toDelivery returns the delivery record for e, or nil if e is not the outcome of a delivery attempt.
func (r *deliveryConverter) toDelivery(e *api.Event) (*deliveryRecord, error) {
	accepted, err := r.originOf(e)
	if accepted == nil {
		return nil, err
	}
	d := &deliveryRecord{Type: deliveryTypes[e.Event], MsgID: e.ID, Recipient: e.Recipient, ActionTime: e.At.Unix()}
	if a := e.AttemptDetails; a != nil {
		d.Router = a.Router
		d.Transport = a.Transport
		d.Host = a.Host
		d.IP = a.IP
		d.Message = cmp.Or(a.Reply, a.Error, e.Reason)
	}
	if b := accepted.Acceptance; b != nil {
		d.Sender = b.From
		d.SenderAuth = b.Login
		d.SenderIP = b.Client
		d.SenderHost = b.Helo
		d.Size = b.Size
		d.Subject = b.Subject
		d.HeaderID = b.HeaderID
		d.SendTime = accepted.At.Unix()
		d.Domain = b.From[strings.LastIndexByte(b.From, '@')+1:]
	}
	return d, nil
}

// cacheAccepted caches a message's "accepted" event. It empties the cache when the cache is full.
func (r *deliveryConverter) cacheAccepted(e *api.Event) {
	if len(r.accepted) >= maxCachedMessages {
		clear(r.accepted)
	}
	r.accepted[e.ID] = *e
}

// acceptedEvent returns a message's "accepted" event from the cache or the node, since the event may precede
// the requested period. It returns the zero event if the history has none.
func (r *deliveryConverter) acceptedEvent(id mail.MessageID) (api.Event, error) {
	if e, known := r.accepted[id]; known {
		return e, nil
	}
	history, err := r.show(id)
	if err != nil {
		return api.Event{}, err
	}
	for i := range history {
		if e := &history[i]; e.Event == "accepted" && e.ID == id {
			r.cacheAccepted(e)
			return *e, nil
		}
	}
	return api.Event{}, nil // the message was restored, or its history is expiring
}

// newPrinter returns a function that writes an event as a line of JSON. With --deliveries, the function writes
// only delivery records.
func (c *eventsCmd) newPrinter(ctx context.Context, client *api.Client, lines *json.Encoder) func(*api.Event) error {
	if !c.Deliveries {
		return func(e *api.Event) error { return lines.Encode(e) }
	}
	r := newDeliveryConverter(ctx, client)
	return func(e *api.Event) error {
		d, err := r.toDelivery(e)
		if d == nil || err != nil {
			return err
		}
		return lines.Encode(d)
	}
}
