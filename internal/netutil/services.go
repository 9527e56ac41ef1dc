package netutil

import (
	"net"
	"strconv"
	"strings"
)

var mailPorts = map[string]string{
	"smtp": "25", "mail": "25", "lmtp": "24", "submission": "587", "msa": "587",
	"submissions": "465", "smtps": "465", "ssmtp": "465", "urd": "465",
}

// MailServicePort returns the port number of a mail service, or "" if name is not one.
func MailServicePort(name string) string { return mailPorts[strings.ToLower(name)] }

// LookupServicePort returns the port of a mail service, or of another service that the system knows.
func LookupServicePort(name string) (int, error) {
	if port := MailServicePort(name); port != "" {
		return strconv.Atoi(port)
	}
	return net.LookupPort("tcp", name)
}
