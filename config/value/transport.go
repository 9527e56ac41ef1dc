package value

import (
	"net"
	"strings"
)

// LMTP holds the settings of an LMTP transport.
type LMTP struct {
	Socket string `yaml:"socket" path:"socket" doc:"Unix socket of the LMTP server, limited to 107 bytes. If unset, the router's ~hosts~ are used"`
	Verify bool   `yaml:"verify" doc:"Lets recipient verification (~rcpt.verified~) query the server at ~socket~. Servers in a router's ~hosts~ are always queried"`
}

// IsPath tells package schema that a socket of the form host:port is not a path.
func (*LMTP) IsPath(key, value string) bool {
	_, port, err := net.SplitHostPort(value)
	return key != "socket" || err != nil || strings.Contains(value, "/") || port == "" || strings.Trim(port, "0123456789") != ""
}

// Maildir holds the settings of a Maildir transport.
type Maildir struct {
	Path          string `yaml:"path" type:"expression" unset:"the path given in the alias" show:"result" doc:"Returns the path of the recipient's Maildir"`
	User          string `yaml:"user" type:"user" unset:"the node's user" show:"shown" doc:"System account used to write the mailboxes, as ~name~ or ~name:group~"`
	Quota         Size   `yaml:"quota" unset:"unlimited" doc:"Maximum size of each mailbox"`
	QuotaMessages int    `yaml:"quota_messages" unset:"unlimited" min:"0" subject:"quota_messages" doc:"Maximum number of messages in each mailbox"`

	OriginalTo  string `yaml:"original_to" type:"expression" unset:"no such header" show:"result" doc:"Returns the address for an ~X-Original-To~ header, usually from ~rcpt.history~"`
	DeliveredTo string `yaml:"delivered_to" type:"expression" unset:"the recipient" show:"result" doc:"Returns the address for the ~Delivered-To~ header, or an empty string to omit it"`
}

// Mbox holds the settings of an mbox transport.
type Mbox struct {
	Path string `yaml:"path" type:"expression" unset:"the path given in the alias" show:"result" doc:"Returns the path of the recipient's mbox file"`
	User string `yaml:"user" type:"user" unset:"the account named like the mailbox" show:"shown" doc:"System account used to write the mailboxes, as ~name~ or ~name:group~"`

	OriginalTo  string `yaml:"original_to" type:"expression" unset:"no such header" show:"result" doc:"Returns the address for an ~X-Original-To~ header, usually from ~rcpt.history~"`
	DeliveredTo string `yaml:"delivered_to" type:"expression" unset:"the recipient" show:"result" doc:"Returns the address for the ~Delivered-To~ header, or an empty string to omit it"`
}

// Pipe holds the settings of a transport that pipes messages to a command.
type Pipe struct {
	Command            []string          `yaml:"command" type:"list of templates" unset:"the command given in the alias" path:"program" doc:"Absolute path of the program, followed by its arguments. No shell is used"`
	User               string            `yaml:"user" type:"user" unset:"the node's user" show:"shown" doc:"System account that runs the command, as ~name~ or ~name:group~. It cannot be root"`
	Account            string            `yaml:"account" type:"expression" show:"result" doc:"Alternative to ~user~. Returns the system account that runs the command for each recipient. It cannot be root"`
	Timeout            Duration          `yaml:"timeout" default:"1h" zero:"unset" doc:"Maximum run time of the command"`
	MaxOutput          Size              `yaml:"output" default:"4KB" max:"20KB" zero:"unset" doc:"How much of the command's output is recorded and included in bounces" hint:"the command's output is stored on every replica"`
	TemporaryExitCodes []int             `yaml:"temporary" default:"[71, 72, 73, 74, 75]" min:"1" max:"255" subject:"an exit status" zero:"unset" doc:"Exit statuses that are treated as temporary failures"`
	MaxProcesses       int               `yaml:"processes" default:"10" min:"0" zero:"unset" doc:"Maximum number of commands that run concurrently"`
	Environment        map[string]string `yaml:"environment" type:"template" secret:"named" doc:"Sets an additional environment variable for the command"`
	FromLine           *bool             `yaml:"from_line" unset:"~true~ only for commands given in aliases" doc:"Prepends an mbox-style ~From sender date~ line to the message"`
	AllowDash          bool              `yaml:"allow_dash" doc:"Allows an argument taken from an email address to start with a dash, which the command might read as an option"`
	AllowSetUID        bool              `yaml:"allow_setuid" doc:"Allows the command to gain privileges by running setuid programs"`

	OriginalTo  string `yaml:"original_to" type:"expression" unset:"no such header" show:"result" doc:"Returns the address for an ~X-Original-To~ header, usually from ~rcpt.history~"`
	DeliveredTo string `yaml:"delivered_to" type:"expression" unset:"the recipient" show:"result" doc:"Returns the address for the ~Delivered-To~ header, or an empty string to omit it"`
}

// HTTP holds the settings of a transport that posts messages to a URL.
type HTTP struct {
	URL     string            `yaml:"url" type:"template" required:"true" secret:"url" show:"host" doc:"URL to which messages are posted"`
	Headers map[string]string `yaml:"headers" type:"template" secret:"named" doc:"Adds an HTTP header to each request"`
	Timeout Duration          `yaml:"timeout" default:"30s" zero:"unset" doc:"Timeout applied separately to the connection, the TLS handshake and the response"`
	CA      string            `yaml:"ca" unset:"system CAs" path:"file" doc:"CA certificates used to verify the HTTP server"`
}

// Discard selects the transport that discards messages.
type Discard struct{}
