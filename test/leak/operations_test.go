package leak

import (
	"crypto/rand"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"strings"
	"time"

	"github.com/emersion/go-sasl"
	"github.com/emersion/go-smtp"

	"quorumta/sendmail/submit"
)

// operation does one piece of work. serial differs in each call.
type operation func(r *relay, serial int) error

// mailOperations covers each way in, filter, lookup and transport.
var mailOperations = map[string]operation{
	"one message per connection": sendTo("bob"),
	"filters and content rules":  sendTo("filtered"),
	"lookups":                    sendTo("lookups"),
	"journal":                    sendTo("journaled"),
	"aliases and transports":     sendTo("alias"),
	"bounce":                     sendTo("unknown"),
	"deferral and removal":       sendTo("full"),
	"hold and release":           sendTo("held"),
	"rejection": func(r *relay, serial int) error {
		err := sendTo("rejected")(r, serial)
		if reply, ok := errors.AsType[*smtp.SMTPError](err); ok && reply.Code == 550 {
			return nil
		}
		return fmt.Errorf("got %v, want a 550 reply", err)
	},
	"connection that never closes": (*relay).sendPooled,
	"disconnect during the content": func(r *relay, _ int) error {
		c := newClient(r.dial("tcp", r.SMTP))
		defer c.Close()
		envelope := errors.Join(c.Mail(sender, nil), c.Rcpt("filtered@else.example", nil))
		content, err := c.Data()
		if err == nil {
			_, err = io.WriteString(content, strings.Repeat("\r\nunfinished", 1000))
		}
		return errors.Join(envelope, err)
	},
	"STARTTLS and login": func(r *relay, serial int) error {
		c, err := smtp.NewClientStartTLS(r.dial("tcp", r.values["$LOGIN"]), anyCertificate)
		if err != nil {
			return err
		}
		err = c.Auth(sasl.NewPlainClient("", "bob", fmt.Sprint("secret", serial))) // only the last backend accepts it
		return errors.Join(err, (&client{c}).sendAndQuit(serial, "bob@else.example"))
	},
	"implicit TLS": func(r *relay, serial int) error {
		conn := tls.Client(r.dial("tcp", r.values["$IMPLICIT"]), anyCertificate)
		return newClient(conn).sendAndQuit(serial, "bob@else.example")
	},
	"PROXY protocol": func(r *relay, serial int) error {
		conn := r.dial("tcp", r.values["$PROXIED"])
		fmt.Fprint(conn, "PROXY TCP4 127.0.0.2 127.0.0.1 40000 25\r\n")
		return newClient(conn).sendAndQuit(serial, "bob@else.example")
	},
	"sendmail socket": func(r *relay, serial int) error {
		return newClient(r.dial("unix", r.dir+"/sendmail")).sendAndQuit(serial, "bob@else.example")
	},
	"drop directory": func(r *relay, _ int) error {
		text := strings.NewReader("Subject: Hello\r\n\r\nHello\r\n")
		return submit.DropDir(r.dir + "/drop").Put(&submit.Message{
			ID: strings.ToLower(rand.Text()), At: time.Now(), From: sender, To: []string{"bob@else.example"},
			Content: io.NewSectionReader(text, 0, text.Size()),
		})
	},
	"API and webhook": func(r *relay, serial int) error {
		return r.callAPI("MessageSend",
			fmt.Sprintf(`{"key": "k%d", "from": %q, "to": ["bob@else.example"], "subject": "Hello", "text": "Hello"}`, serial, sender))
	},
}

// adminOperations covers the calls of monitoring systems and operators.
var adminOperations = map[string]operation{
	"metrics":   func(r *relay, _ int) error { return checkResponse(http.Get("http://" + r.Metrics + "/metrics")) },
	"readiness": func(r *relay, _ int) error { return checkResponse(http.Get("http://" + r.Metrics + "/readyz")) },
	"status":    runCommand("cluster", "status"),
	"queue":     runCommand("queue", "list"),
	"sites":     runCommand("site", "list"),
	"search":    runCommand("search", "to:bob@else.example", "--limit", "5"),
	"web UI": func(r *relay, _ int) error {
		response, err := r.browser.Get("http://" + r.values["$WEB"] + "/sites")
		if err == nil && response.StatusCode == http.StatusUnauthorized {
			_ = response.Body.Close()
			response, err = r.browser.PostForm("http://"+r.values["$WEB"]+"/login", url.Values{"name": {"ann"}, "password": {"sesame"}, "to": {"/sites"}})
		}
		return checkResponse(response, err)
	},
}

// changeOperations replace the configuration and the leaders. They have batches of their own, because they free
// whatever other operations have leaked into those.
var changeOperations = map[string]operation{
	"apply": func(r *relay, serial int) error {
		r.writeTable(r.Node, serial)
		r.command("apply")
		once := fmt.Sprintf("once@host%d.example", serial) // a destination that only this configuration uses
		err := newClient(r.dial("tcp", r.SMTP)).sendAndQuit(serial, once, "filtered@else.example", "lookups@else.example", "alias@else.example")
		r.emptyQueue()
		return err
	},
	"connection that never closes": (*relay).sendPooled,
	"reload":                       runCommand("reload"),
	"election": func(r *relay, _ int) error {
		r.command("cluster", "transfer", "1", "n2")
		r.command("cluster", "transfer", "1", "n1")
		return nil
	},
}

const sender = "app@corp.example"

var anyCertificate = &tls.Config{InsecureSkipVerify: true}

// sendTo returns an operation that sends one message to the listener that init has written.
func sendTo(local string) operation {
	return func(r *relay, serial int) error {
		return newClient(r.dial("tcp", r.SMTP)).sendAndQuit(serial, local+"@else.example")
	}
}

// sendPooled sends a message on the connection that never closes.
func (r *relay) sendPooled(serial int) error {
	if r.pooled == nil {
		r.pooled = newClient(r.dial("tcp", r.SMTP))
	}
	err := r.pooled.send(serial, "filtered@else.example", "lookups@else.example")
	return errors.Join(err, r.pooled.Reset())
}

// runCommand returns an operation that runs a command.
func runCommand(args ...string) operation {
	return func(r *relay, _ int) error {
		r.command(args...)
		return nil
	}
}

// client is an SMTP client.
type client struct{ *smtp.Client }

func newClient(conn net.Conn) *client { return &client{smtp.NewClient(conn)} }

func (c *client) send(serial int, to ...string) error {
	return c.SendMail(sender, to, strings.NewReader(fmt.Sprintf("Subject: Message %d\r\n\r\nHello\r\n", serial)))
}

func (c *client) sendAndQuit(serial int, to ...string) error {
	defer c.Close()
	err := c.send(serial, to...)
	return errors.Join(err, c.Quit())
}

func (r *relay) dial(network, address string) net.Conn {
	conn, err := net.Dial(network, address)
	must(r.t, err)
	return conn
}

// callAPI calls the HTTP API on a new connection.
func (r *relay) callAPI(method, body string) error {
	request, err := http.NewRequest(http.MethodPost, "http://"+r.values["$API"]+"/v1/"+method, strings.NewReader(body))
	must(r.t, err)
	request.Close = true
	request.Header.Set("Authorization", "Bearer "+r.apiKey)
	request.Header.Set("Content-Type", "application/json")
	return checkResponse(http.DefaultClient.Do(request))
}

// checkResponse reads a response, and returns an error unless its status is 200.
func checkResponse(response *http.Response, err error) error {
	if err != nil {
		return err
	}
	defer response.Body.Close()
	body, err := io.ReadAll(response.Body)
	if response.StatusCode != http.StatusOK {
		return fmt.Errorf("%s: %.300s", response.Status, body)
	}
	return err
}
