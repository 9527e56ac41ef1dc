package history

import (
	"crypto/sha256"
	"fmt"
	"time"

	"quorumta/mail"
	"quorumta/queue/event"
)

// messageGenerator generates the messages of one shard deterministically.
type messageGenerator struct {
	Options
	shard uint16
	count int
}

// acceptedAt returns the acceptance time of the nth message.
func (m *messageGenerator) acceptedAt(n int) time.Time {
	between := float64(m.Until.Sub(m.From)) / float64(m.count+1)
	return m.From.Add(time.Duration(float64(n+1) * between)).Truncate(time.Millisecond).UTC()
}

// senders lists local parts and subject formats. The numbers in a subject identify the message.
var senders = []struct{ local, subject string }{
	{"billing", "Invoice %d for order %d"},
	{"orders", "Your order %d has been shipped"},
	{"news", "This week in the shop: %d new offers"},
	{"support", "Re: Ticket %d: cannot log in"},
	{"alerts", "[monitoring] host web%d is back"},
	{"hr", "Minutes of meeting %d"},
	{"noreply", "Confirm your address, code %d"},
	{"billing", "Reminder: invoice %d is overdue"},
}

// messageInfo holds the searchable attributes of a generated message.
type messageInfo struct {
	number  int // unique in the cluster
	id      mail.MessageID
	from    mail.Address
	to      mail.Address
	subject string
}

// info returns the attributes of the nth message.
func (m *messageGenerator) info(n int) messageInfo {
	number := n*m.Shards + int(m.shard) - 1
	hash := uint32(number) * 2654435761 // hash, so that consecutive messages differ
	s := senders[hash>>16%uint32(len(senders))]
	domain := fmt.Sprintf("d%d.example", hash%5000)
	if hash>>8%2 == 0 { // half of all mail goes to five domains
		domain = fmt.Sprintf("mail%d.example", hash%5)
	}
	o := messageInfo{
		number: number, id: mail.NewMessageID(m.acceptedAt(n), m.shard, [5]byte{byte(n >> 24), byte(n >> 16), byte(n >> 8), byte(n), 7}),
		from: mail.Address{Local: s.local, Domain: fmt.Sprintf("shop%d.example", hash>>4%300)},
		to:   mail.Address{Local: fmt.Sprintf("customer%d", hash%2_000_000), Domain: domain}, subject: s.subject,
	}
	if s.subject == senders[0].subject {
		o.subject = fmt.Sprintf(s.subject, number, number/3)
	} else {
		o.subject = fmt.Sprintf(s.subject, number)
	}
	return o
}

// inputs returns the recorded policy inputs of the message: size, author and headers.
func (m *messageInfo) inputs() string {
	return fmt.Sprintf("authors=From: %s%%0D%%0A&h:precedence=&h:subject=:%s&h:x-campaign=:c%d&size=%d", m.from, m.subject, m.number%97, 2000+m.number%997*300)
}

// One message in this many is deferred once, or rejected.
const (
	deferred = 50
	rejected = 100
)

// events returns all events of the nth message, from acceptance to completion.
func (m *messageGenerator) events(n int) []event.Group {
	info := m.info(n)
	at := m.acceptedAt(n)
	node := fmt.Sprintf("n%d", m.shard%3+1)
	process := event.Process{Node: node, Boot: 0x5eed5eed5eed}
	groupAfter := func(after time.Duration, e event.Event) event.Group {
		return event.Group{ID: info.id, At: at.Add(after), Events: []event.Event{e}}
	}
	newAttempt := func(number uint32, reply mail.Reply) event.Attempt {
		host := "mx." + info.to.Domain
		return event.Attempt{Number: number, Node: node, Router: "mx", Transport: "smtp", Host: host, IP: fmt.Sprintf("192.0.2.%d", len(host)+info.number%200),
			TLS: "TLSv1.3 TLS_AES_128_GCM_SHA256 verified", Reply: reply, Duration: 40 * time.Millisecond}
	}
	recipients := []uint32{0}
	groups := []event.Group{
		groupAfter(0, &event.Accepted{
			ID: info.id, Submitter: event.Submitter{Process: process, Seq: uint64(n)}, Subject: info.subject,
			Client: event.Client{IP: fmt.Sprintf("198.51.100.%d", info.number%40), Helo: fmt.Sprintf("app%d.%s", info.number%40, info.from.Domain),
				Listener: "mx", Protocol: "ESMTPS", TLS: "TLSv1.3 TLS_AES_128_GCM_SHA256"},
			Envelope: mail.Envelope{From: info.from, Recipients: []mail.Recipient{{Address: info.to}}},
			HeaderID: fmt.Sprintf("<m%d@%s>", info.number, info.from.Domain), Size: 1, Content: []byte("x"), Rules: []string{"trusted"},
			Inputs: info.inputs(), AssignedApplication: mail.NamedApplication(info.from.Local),
			// Real digests are all different, and do not compress.
			Digest: event.Digest{Sum: sha256.Sum256([]byte(info.id))},
		}),
		groupAfter(0, &event.Claimed{Number: 1, Recipients: recipients, By: process}),
	}
	number := uint32(1)
	// A fixed fraction of the messages is greylisted once, and another fails permanently.
	if info.number%deferred == 1 {
		greylisted := mail.Reply{Code: 451, Enhanced: "4.7.1", Text: fmt.Sprintf("Greylisted, see ticket %d", info.number)}
		groups = append(groups,
			groupAfter(0, &event.Deferred{Recipients: recipients, Attempt: newAttempt(1, greylisted), Error: event.ErrorRecipient, Due: at}),
			groupAfter(0, &event.Claimed{Number: 2, Recipients: recipients, By: process}))
		number = 2
	}
	if info.number%rejected == 2 {
		full := mail.Reply{Code: 552, Enhanced: "5.2.2", Text: "The mailbox is full"}
		return append(groups, groupAfter(0, &event.Failed{Recipients: recipients, Attempt: newAttempt(number, full), Error: event.ErrorRecipient}))
	}
	okReply := mail.Reply{Code: 250, Enhanced: "2.0.0", Text: fmt.Sprintf("Ok: queued as 4X%xyZ", info.number)}
	return append(groups, groupAfter(0, &event.Delivered{
		Recipients: recipients, Attempt: newAttempt(number, okReply), DKIM: "mail._domainkey." + info.from.Domain,
	}))
}
