package demo

import (
	"context"
	"fmt"
	"math/rand/v2"
	"net"
	"strings"
	"time"

	smtp "github.com/emersion/go-smtp"
)

// sampleMessage is the envelope and subject of a simulated message.
type sampleMessage struct {
	From    string
	To      []string
	Subject string
}

// sampleMessages holds the sample messages from which sendSampleMessages picks at random.
var sampleMessages = []sampleMessage{
	{"billing@" + acceptingDomain, []string{"maria@" + fullMailboxDomain}, "Invoice 2217"},
	{"tom@" + acceptingDomain, []string{"lena@" + rejectingDomain}, "Re: Thursday’s delivery"},
	{"sales@" + acceptingDomain, []string{"orders@" + unreachableDomain, "desk@" + unreachableDomain}, "Price list for January"},
	{"tom@" + acceptingDomain, []string{"photos@" + rejectingDomain}, "Photos of the hall"},
	{"news@" + acceptingDomain, []string{"lena@" + acceptingDomain, "tom@" + acceptingDomain, "ann@" + fullMailboxDomain}, "What is new in December"},
	{"lena@" + acceptingDomain, []string{"ann@" + slowDomain}, "The plan for the fair"},
	{"billing@" + acceptingDomain, []string{"accounts@" + unreachableDomain}, "Reminder: invoice 2188"},
	{"ann@" + fullMailboxDomain, []string{"tom@" + acceptingDomain}, "Lunch?"},
	{"offers@" + blockedSenderDomain, []string{"tom@" + acceptingDomain}, "You have won"},
}

// sendSampleMessages sends a random sample message at each interval, rotating through the nodes, until ctx is canceled.
func sendSampleMessages(ctx context.Context, nodes []string, interval time.Duration) {
	tick := time.NewTicker(interval)
	defer tick.Stop()
	for i := 0; ; i++ {
		for try := range nodes { // a node may be down
			if sendSample(ctx, nodes[(i+try)%len(nodes)], sampleMessages[rand.IntN(len(sampleMessages))]) == nil {
				break
			}
		}
		select {
		case <-tick.C:
		case <-ctx.Done():
			return
		}
	}
}

// sendSample submits l by SMTP to the node at the given address.
func sendSample(ctx context.Context, node string, l sampleMessage) error {
	ctx, cancel := context.WithTimeout(ctx, 20*time.Second)
	defer cancel()
	conn, err := new(net.Dialer).DialContext(ctx, "tcp", node)
	if err != nil {
		return err
	}
	defer context.AfterFunc(ctx, func() { _ = conn.Close() })()
	c := smtp.NewClient(conn)
	defer func() { _ = c.Close() }()
	if err := c.Hello("app1." + acceptingDomain); err != nil {
		return err
	}
	if err := c.Mail(l.From, nil); err != nil {
		return err
	}
	for _, to := range l.To {
		if err := c.Rcpt(to, nil); err != nil {
			return err
		}
	}
	w, err := c.Data()
	if err != nil {
		return err
	}
	_, err = fmt.Fprintf(w, "From: %s\r\nTo: %s\r\nSubject: %s\r\nDate: %s\r\nMessage-ID: <%d.%d@%s>\r\nMIME-Version: 1.0\r\nContent-Type: text/plain; charset=utf-8\r\n\r\nHello,\r\n\r\nthis is a message of the demo.\r\n",
		l.From, strings.Join(l.To, ", "), l.Subject, time.Now().Format(time.RFC1123Z), time.Now().UnixNano(), rand.IntN(1000), acceptingDomain)
	if err != nil {
		return err
	}
	if err := w.Close(); err != nil {
		return err
	}
	return c.Quit()
}
