package scene

import (
	"context"
	"fmt"
	"math/rand/v2"
	"net"
	"strings"
	"time"

	smtp "github.com/emersion/go-smtp"
)

// Letter is the envelope and subject of a simulated message.
type Letter struct {
	From    string
	To      []string
	Subject string
}

// sampleMessages holds the sample messages from which Write picks at random.
var sampleMessages = []Letter{
	{"billing@" + Well, []string{"maria@" + Full}, "Invoice 2217"},
	{"tom@" + Well, []string{"lena@" + Strict}, "Re: Thursday’s delivery"},
	{"sales@" + Well, []string{"orders@" + Away, "desk@" + Away}, "Price list for January"},
	{"tom@" + Well, []string{"photos@" + Strict}, "Photos of the hall"},
	{"news@" + Well, []string{"lena@" + Well, "tom@" + Well, "ann@" + Full}, "What is new in December"},
	{"lena@" + Well, []string{"ann@" + Leisure}, "The plan for the fair"},
	{"billing@" + Well, []string{"accounts@" + Away}, "Reminder: invoice 2188"},
	{"ann@" + Full, []string{"tom@" + Well}, "Lunch?"},
	{"offers@" + Listed, []string{"tom@" + Well}, "You have won"},
}

// Write sends a random sample message at each interval, rotating through the nodes, until ctx is canceled.
func Write(ctx context.Context, nodes []string, interval time.Duration) {
	tick := time.NewTicker(interval)
	defer tick.Stop()
	for i := 0; ; i++ {
		for try := range nodes { // a node may be down
			if Send(ctx, nodes[(i+try)%len(nodes)], sampleMessages[rand.IntN(len(sampleMessages))]) == nil {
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

// Send submits l by SMTP to the node at the given address.
func Send(ctx context.Context, node string, l Letter) error {
	ctx, cancel := context.WithTimeout(ctx, 20*time.Second)
	defer cancel()
	conn, err := new(net.Dialer).DialContext(ctx, "tcp", node)
	if err != nil {
		return err
	}
	defer context.AfterFunc(ctx, func() { _ = conn.Close() })()
	c := smtp.NewClient(conn)
	defer func() { _ = c.Close() }()
	if err := c.Hello("app1." + Well); err != nil {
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
		l.From, strings.Join(l.To, ", "), l.Subject, time.Now().Format(time.RFC1123Z), time.Now().UnixNano(), rand.IntN(1000), Well)
	if err != nil {
		return err
	}
	if err := w.Close(); err != nil {
		return err
	}
	return c.Quit()
}
