package value

import (
	"errors"
	"strconv"
	"strings"

	"quorumta/config/strict"
	"quorumta/internal/lazyregexp"
	"quorumta/mail"
)

// Example describes a message, and what the configuration must do with it.
type Example struct {
	Name        string      `yaml:"name" type:"string" required:"true" show:"shown" preview:"irrelevant" doc:"Says what the example shows, and identifies it in reports"`
	Client      string      `yaml:"client" type:"IP address" unset:"required without ~user~ and ~api_key~" show:"shown" preview:"irrelevant" doc:"Address of the client"`
	ClientName  string      `yaml:"client_name" type:"name" unset:"unknown" show:"shown" preview:"irrelevant" doc:"Reverse DNS name of the client"`
	Helo        string      `yaml:"helo" type:"name" default:"client.example" zero:"unset" show:"shown" preview:"irrelevant" doc:"Name that the client gives in EHLO"`
	User        string      `yaml:"user" type:"name" show:"shown" preview:"irrelevant" doc:"User who has logged in, or the system account that runs ~sendmail~. No password is checked"`
	APIKey      string      `yaml:"api_key" type:"name" show:"shown" preview:"irrelevant" doc:"Name of the API key with which the message is sent through the HTTP API"`
	Listener    string      `yaml:"listener" type:"name" unset:"the first that the client can use" show:"shown" preview:"irrelevant" doc:"Listener that receives the message"`
	StartTLS    bool        `yaml:"starttls" preview:"irrelevant" doc:"The client uses STARTTLS where it is optional. A client that logs in always does"`
	Sender      string      `yaml:"sender" type:"address" unset:"the null sender" show:"shown" preview:"irrelevant" doc:"Envelope sender"`
	Rcpt        Strings     `yaml:"rcpt" type:"address or list of addresses" required:"true" show:"shown" preview:"irrelevant" doc:"Recipients, as the client gives them"`
	From        string      `yaml:"from" type:"string" unset:"the envelope sender" show:"shown" preview:"irrelevant" doc:"Value of the ~From~ header"`
	Headers     []string    `yaml:"headers" type:"list of strings" show:"shown" preview:"irrelevant" doc:"Further headers, each in the form ~Name: value~"`
	Size        Size        `yaml:"size" unset:"a few hundred bytes" preview:"irrelevant" doc:"Size of the message, at most 1GB"`
	AssumeClean bool        `yaml:"assume_clean" preview:"irrelevant" doc:"Assumes that the filters find and change nothing. Otherwise the result is unknown if a filter would see the message"`
	Expect      Expectation `yaml:"expect" preview:"irrelevant"`
}

// Expectation is the required result of an Example. Nil fields are not compared.
type Expectation struct {
	Reply       *ReplyPattern `yaml:"reply" type:"reply" show:"shown" preview:"irrelevant" doc:"Reply that the client gets for every recipient: a code (~550~), a class (~5xx~), or a code with an enhanced code and a part of the text (~550 5.7.1 denied~)"`
	Application *string       `yaml:"application" type:"application" show:"shown" preview:"irrelevant" doc:"Application that the message belongs to, or an empty string for one without a name"`
	Recipients  Strings       `yaml:"recipients" type:"address or list of addresses" show:"shown" preview:"irrelevant" doc:"All addresses that receive the message, after rewrites, aliases and the sandbox. An empty list means nobody"`
	Sender      *string       `yaml:"sender" type:"address or ~<>~" show:"shown" preview:"irrelevant" doc:"Envelope sender at the next hop"`
	Router      Strings       `yaml:"router" type:"name or list of names" show:"shown" preview:"irrelevant" doc:"All routers that deliver the message or, if nobody receives it, that discard it"`
	Host        Strings       `yaml:"host" type:"host or list of hosts" show:"shown" preview:"irrelevant" doc:"Next hops that are tried first, as ~name~ or ~name:port~"`
	TLS         string        `yaml:"tls" choices:"off try require verify" zero:"unset" preview:"irrelevant" doc:"TLS level that the routers require of the next hops"`
}

// IsEmpty reports whether e expects nothing.
func (e *Expectation) IsEmpty() bool {
	return e.Reply == nil && e.Application == nil && e.Recipients == nil && e.Sender == nil && e.Router == nil && e.Host == nil && e.TLS == ""
}

// Strings is a list whose only entry may be written without the list.
type Strings []string

var _ strict.SingleEntryList = (*Strings)(nil)

// AllowSingleEntry tells package strict that a single entry may be written without the list.
func (Strings) AllowSingleEntry() {}

// ReplyPattern describes SMTP replies, as in "5xx", "550", "5.7.1" or "550 5.7.1 denied".
type ReplyPattern string

var _ strict.Scalar = (*ReplyPattern)(nil)

// replyPattern captures the code, the enhanced code and the text of a ReplyPattern that ends with a space.
var replyPattern = lazyregexp.New(`^(?:([245](?:\d\d|[xX][xX])?) +)?(?:([245]\.\d{1,3}\.\d{1,3}) +)?(.*)$`)

// Parse sets p from its text.
func (p *ReplyPattern) Parse(text string) error {
	m := replyPattern.FindStringSubmatch(text + " ")
	if m == nil || m[1]+m[2] == "" {
		return errors.New("invalid reply " + strconv.Quote(text) + "; write a code such as 550, a class such as 5xx, or \"550 5.7.1\"")
	}
	*p = ReplyPattern(text)
	return nil
}

// Matches reports whether p describes r. Its text may be any part of the reply's text, in either case.
func (p ReplyPattern) Matches(r mail.Reply) bool {
	m := replyPattern.FindStringSubmatch(string(p) + " ")
	code := strings.TrimRight(m[1], "xX")
	text := strings.ToLower(strings.TrimSpace(m[3]))
	return strings.HasPrefix(strconv.Itoa(r.Code), code) && (m[2] == "" || m[2] == r.Enhanced) && strings.Contains(strings.ToLower(r.Text), text)
}
