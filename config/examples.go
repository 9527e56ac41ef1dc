package config

import (
	"net/netip"
	"strconv"
	"strings"

	"quorumta/config/value"
	"quorumta/mail"
	"quorumta/mail/header"
)

// maxExampleBytes limits the size of an example's message, which is held in memory.
const maxExampleBytes = 1 << 30

// senderHint accompanies an error about a sender.
const senderHint = `use the form user@domain, or "<>" for the null sender`

// checkExamples validates the form of the examples. It does not run them.
func (c *checker) checkExamples() {
	names := map[string]bool{}
	for i := range c.file.Examples {
		e := &c.file.Examples[i]
		path := "examples[" + strconv.Itoa(i) + "]"
		if e.Name != "" && names[e.Name] {
			c.errorAt(path+".name", "another example is also named "+strconv.Quote(e.Name), "give each example its own name")
		}
		names[e.Name] = true
		c.checkExampleClient(path, e)
		c.checkExampleMessage(path, e)
		c.checkExpectation(path+".expect", &e.Expect)
	}
}

// checkExampleClient validates the keys of an example that describe its client.
func (c *checker) checkExampleClient(path string, e *value.Example) {
	_, err := netip.ParseAddr(e.Client)
	switch {
	case e.Client == "" && e.User == "" && e.APIKey == "":
		c.errorAt(path, `the key "client" is missing`, `set it to the client's IP address, or set "user" or "api_key"`)
	case e.Client != "" && err != nil:
		c.errorAt(path+".client", strconv.Quote(e.Client)+" is not an IP address", "use one address, such as 192.0.2.1")
	}
	if e.APIKey != "" && (e.User != "" || e.Listener != "") {
		c.errorAt(path+".api_key", `"api_key" cannot be combined with "user" or "listener"`, "write one example for the HTTP API and one for SMTP")
	}
	if e.APIKey != "" && !mail.ValidApplicationName(e.APIKey) {
		c.errorAt(path+".api_key", strconv.Quote(e.APIKey)+" is not a valid name of an API key", "write the key's name, not its secret")
	}
	for key, text := range map[string]string{"name": e.Name, "client_name": e.ClientName, "helo": e.Helo, "user": e.User, "from": e.From} {
		if strings.ContainsAny(text, "\r\n") {
			c.errorAt(path+"."+key, strconv.Quote(key)+" has more than one line", "")
		}
	}
}

// checkExampleMessage validates the keys of an example that describe its message.
func (c *checker) checkExampleMessage(path string, e *value.Example) {
	if _, err := ParseSubmittedAddress(e.Sender); err != nil {
		c.errorAt(path+".sender", strconv.Quote(e.Sender)+" is not a valid email address", senderHint)
	}
	for i, to := range e.Rcpt {
		if a, err := ParseSubmittedAddress(to); err != nil || a.IsNull() {
			c.errorAt(path+".rcpt["+strconv.Itoa(i)+"]",
				strconv.Quote(to)+" is not a valid email address", "use the form user@domain, or a list of such addresses")
		}
	}
	for i, field := range e.Headers {
		name, _, ok := strings.Cut(field, ":")
		if !ok || !header.IsName(name) || strings.ContainsAny(field, "\r\n") {
			c.errorAt(path+".headers["+strconv.Itoa(i)+"]", strconv.Quote(field)+" is not a header", `write one line in quotes, such as "Subject: Invoice"`)
		}
	}
	if e.Size > maxExampleBytes {
		c.errorAt(path+".size", "an example can be at most 1GB", "")
	}
}

// ParseSubmittedAddress parses an address as a client may give it: with or without angle brackets, and possibly without a
// domain, as in <scanner>. The session decides whether it completes or rejects such an address.
func ParseSubmittedAddress(text string) (mail.Address, error) {
	if strings.HasPrefix(text, "<") && strings.HasSuffix(text, ">") {
		text = text[1 : len(text)-1]
	}
	if text == "" || strings.Contains(text, "@") {
		return mail.ParseAddress(text)
	}
	a, err := mail.ParseAddress(text + "@domain.invalid")
	return mail.Address{Local: a.Local}, err
}

// checkExpectation validates what an example expects.
func (c *checker) checkExpectation(path string, e *value.Expectation) {
	if e.IsEmpty() {
		c.errorAt(path, "the example expects nothing", `set at least one of reply, application, recipients, sender, router, host and tls in "expect"`)
	}
	if e.Sender != nil {
		if _, err := mail.ParseAddress(*e.Sender); err != nil && *e.Sender != "<>" {
			c.errorAt(path+".sender", strconv.Quote(*e.Sender)+" is not a valid email address", senderHint)
		}
	}
	for key, list := range map[string]value.Strings{"router": e.Router, "host": e.Host} {
		if list != nil && len(list) == 0 {
			c.errorAt(path+"."+key, strconv.Quote(key)+" is empty", "to expect that nobody receives the mail, write recipients: []")
		}
	}
}
