package config

import (
	"errors"
	"fmt"
	"net"
	"net/url"
	"path/filepath"
	"slices"
	"strings"
	"unicode"

	"quorumta/config/value"
)

// HeartbeatName is the name under which "quorumta test alert" lists the heartbeat. No channel may have it.
const HeartbeatName = "heartbeat"

// Alerts configures the notifications about alerts.
type Alerts struct {
	Name      string          `yaml:"name" type:"name" default:"quorumta" zero:"unset" show:"shown" preview:"irrelevant" doc:"Name of this cluster in the title of each notification"`
	Channels  []AlertChannel  `yaml:"channels" preview:"irrelevant" doc:"Channels that are notified when an alert starts or ends. Each has exactly one of ~mail~, ~webhook~ and ~command~. See [Alert notifications](alerts.md)"`
	Heartbeat *AlertHeartbeat `yaml:"heartbeat" preview:"irrelevant" doc:"URL that each node requests at intervals while it can accept mail, so that an external service notices a cluster that is down. See [Heartbeat](alerts.md#heartbeat)"`
}

// AlertChannel is one way of notifying people.
type AlertChannel struct {
	Name     string        `yaml:"name" type:"name" required:"true" show:"shown" preview:"irrelevant" doc:"Name of the channel, used in logs, metrics and ~quorumta test alert~"`
	Severity string        `yaml:"severity" choices:"warning critical" default:"warning" zero:"unset" preview:"irrelevant" doc:"Lowest severity of the alerts that the channel receives"`
	Mail     *AlertMail    `yaml:"mail" preview:"irrelevant" doc:"Sends notifications by mail, without using the queue"`
	Webhook  *AlertWebhook `yaml:"webhook" preview:"irrelevant" doc:"Posts notifications to a URL"`
	Command  []string      `yaml:"command" type:"list of strings" path:"program" preview:"irrelevant" doc:"Absolute path of a program, followed by its arguments. It runs as the node's user, without a shell, and reads the notification as JSON"`
}

// AlertMail holds the settings of a mail channel.
type AlertMail struct {
	To           []Address `yaml:"to" type:"list of addresses" required:"true" show:"shown" preview:"irrelevant" doc:"Recipients of the notifications" hint:"list the recipients, as in to: [ops@corp.example]"`
	From         Address   `yaml:"from" unset:"~quorumta@~ and the ~hostname~" show:"shown" preview:"irrelevant" doc:"Envelope sender and author of the notifications"`
	Host         string    `yaml:"host" type:"host:port" unset:"the next hop that the routers choose" show:"shown" preview:"irrelevant" doc:"SMTP server that receives the notifications. It cannot be a node of this cluster"`
	TLS          string    `yaml:"tls" choices:"verify implicit off" unset:"~implicit~ on port 465, otherwise ~verify~" preview:"irrelevant" doc:"TLS for ~host~: ~verify~ requires STARTTLS, and ~implicit~ uses TLS from the first byte. Both verify the certificate"`
	CA           string    `yaml:"ca" unset:"system CAs" path:"file" preview:"irrelevant" doc:"CA certificates used to verify ~host~"`
	User         string    `yaml:"user" preview:"irrelevant" doc:"User name for SMTP AUTH at ~host~, which requires TLS"`
	PasswordFile string    `yaml:"password_file" unset:"required with ~user~" path:"file secret" preview:"irrelevant" doc:"File whose first line is the password. It must have mode 0600"`
}

// AlertWebhook holds the settings of a webhook channel.
type AlertWebhook struct {
	URL       string `yaml:"url" secret:"whole" preview:"irrelevant" doc:"URL to which notifications are posted. It is a secret, so take it from an environment variable or use ~url_file~"`
	URLFile   string `yaml:"url_file" path:"file secret" preview:"irrelevant" doc:"File whose first line is the URL. It must have mode 0600"`
	Format    string `yaml:"format" choices:"json slack teams" default:"json" zero:"unset" preview:"irrelevant" doc:"Form of the request body"`
	TokenFile string `yaml:"token_file" path:"file secret" preview:"irrelevant" doc:"File whose first line is sent as a bearer token. It must have mode 0600"`
	CA        string `yaml:"ca" unset:"system CAs" path:"file" preview:"irrelevant" doc:"CA certificates used to verify the HTTP server"`
}

// AlertHeartbeat holds the settings of the heartbeat.
type AlertHeartbeat struct {
	URL      string         `yaml:"url" secret:"whole" preview:"irrelevant" doc:"URL that is requested with GET. It is a secret, so take it from an environment variable or use ~url_file~"`
	URLFile  string         `yaml:"url_file" path:"file secret" preview:"irrelevant" doc:"File whose first line is the URL. It must have mode 0600"`
	Interval value.Duration `yaml:"interval" default:"1m" min:"10s" zero:"unset" preview:"irrelevant" doc:"Time between two requests of a node"`
	CA       string         `yaml:"ca" unset:"system CAs" path:"file" preview:"irrelevant" doc:"CA certificates used to verify the HTTP server"`
}

// CheckSecretURL validates the URL of a webhook or heartbeat. The error does not quote it.
func CheckSecretURL(text string) error {
	u, err := url.Parse(text)
	if err != nil || (u.Scheme != "https" && u.Scheme != "http") || u.Hostname() == "" || strings.ContainsFunc(text, unicode.IsSpace) {
		return errors.New("the URL must start with https:// or http:// and a host, and contain no spaces")
	}
	return nil
}

// checkAlerts validates the alerts section. Its files are not required here, because a missing one must not keep a
// node from handling mail.
func (c *checker) checkAlerts() {
	seen := map[string]bool{}
	for i, channel := range c.file.Alerts.Channels {
		path := fmt.Sprintf("alerts.channels[%d]", i)
		c.checkUniqueName(path, channel.Name, seen)
		c.checkAlertChannel(path, channel)
	}
	if h := c.file.Alerts.Heartbeat; h != nil {
		c.checkAlertURL("alerts.heartbeat", h.URL, h.URLFile)
	}
}

// checkAlertChannel validates the channel at path.
func (c *checker) checkAlertChannel(path string, channel AlertChannel) {
	if channel.Name == HeartbeatName {
		c.errorAt(path+".name", "the name "+HeartbeatName+" is reserved for alerts.heartbeat", "choose another name")
	}
	if channel.Name != "" && !nodeNamePattern.MatchString(channel.Name) {
		c.errorAt(path+".name", "the name of the channel is not valid", "use only letters, digits, - and _")
	}
	kindCount := 0
	if channel.Mail != nil {
		kindCount++
		c.checkAlertMail(path+".mail", channel.Mail)
	}
	if channel.Webhook != nil {
		kindCount++
		c.checkAlertURL(path+".webhook", channel.Webhook.URL, channel.Webhook.URLFile)
	}
	if len(channel.Command) > 0 {
		kindCount++
		if !filepath.IsAbs(channel.Command[0]) {
			c.errorAt(path+".command", "the command must start with the absolute path of a program",
				"write it as a list, such as [/usr/local/bin/page, mail-team]")
		}
	}
	if kindCount != 1 {
		c.errorAt(path, `a channel needs exactly one of "mail", "webhook" and "command"`, "define a separate channel for each")
	}
}

// checkAlertURL validates the keys url and url_file of the section at path.
func (c *checker) checkAlertURL(path, inline, file string) {
	if (inline == "") == (file == "") {
		c.errorAt(path, `exactly one of "url" and "url_file" is required`, "write the URL to a file with mode 0600, and name that with url_file")
	}
	if strings.Contains(file, "http:/") || strings.Contains(file, "https:/") { // paths appear in errors and logs
		c.errorAt(path+".url_file", "url_file takes the path of a file, not the URL", "write the URL to a file with mode 0600")
	}
	if inline == "" || c.file.HasStandIn(path+".url") {
		return
	}
	if err := CheckSecretURL(inline); err != nil {
		c.errorAt(path+".url", err.Error(), "")
	}
}

// checkAlertMail validates the mail settings at path.
func (c *checker) checkAlertMail(path string, m *AlertMail) {
	for i, to := range m.To {
		if slices.Contains(m.To[:i], to) {
			c.errorAt(fmt.Sprintf("%s.to[%d]", path, i), "the recipient is listed twice", "")
		}
	}
	c.checkHostPort(path+".host", m.Host, false)
	host, _, err := net.SplitHostPort(m.Host)
	switch {
	case err == nil && host == "":
		c.errorAt(path+".host", "the host name is missing", "use a form such as smtp.corp.example:587")
	case m.Host == "" && m.TLS+m.CA+m.User+m.PasswordFile != "":
		c.errorAt(path, `"tls", "ca", "user" and "password_file" require "host"`, "without it, the routers and transports supply these settings")
	case (m.User == "") != (m.PasswordFile == ""):
		c.errorAt(path, `a login requires both "user" and "password_file"`, "")
	case m.User != "" && m.TLS == "off":
		c.errorAt(path+".tls", "the password would be sent without TLS", "use verify or implicit")
	}
}
