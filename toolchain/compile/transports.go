package compile

import (
	"cmp"
	"crypto/tls"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"time"

	"quorumta/config"
	"quorumta/config/strict"
	"quorumta/config/value"
	"quorumta/delivery/site"
	"quorumta/delivery/transport"
	"quorumta/delivery/transport/local"
	"quorumta/delivery/transport/smtpclient"
	"quorumta/delivery/transport/webhook"
	"quorumta/internal/runas"
	"quorumta/internal/textfile"
	"quorumta/policy"
)

// Transports builds the transports of f by name. Configuration errors are strict.ConfigErrors.
func Transports(f *config.File) (map[string]site.Transport, error) {
	list := map[string]site.Transport{}
	var errs strict.ConfigErrors
	for i, t := range f.Transports {
		if t.SMTP != nil {
			settings, err := smtpTransport(f, t.SMTP)
			if err != nil {
				return nil, fmt.Errorf("transport %s: %w", t.Name, err)
			}
			for j := range settings.Egress.Logins {
				settings.Egress.Logins[j].OAuth = tokenName(&t, j)
			}
			list[t.Name] = settings
			continue
		}
		if t.NeedsHosts() {
			o := SMTPClientOptions(f)
			o.LMTP = true
			list[t.Name] = site.Transport{SMTP: o}
			continue
		}
		opener, err := localTransport(f, fmt.Sprintf("transports[%d]", i), &t)
		var found strict.ConfigErrors
		if err != nil && !errors.As(err, &found) {
			return nil, err
		}
		errs = append(errs, found...)
		list[t.Name] = site.Transport{Local: opener, MaxRecipients: t.MaxRecipients(), CanVerify: t.LMTP != nil && t.LMTP.Verify}
	}
	if len(errs) > 0 {
		return nil, errs
	}
	return list, nil
}

// localTransport builds a transport that has no next hop. path is its position in the configuration.
func localTransport(f *config.File, path string, t *config.Transport) (transport.Opener, error) {
	switch {
	case t.LMTP != nil:
		return smtpclient.NewLMTPServer(smtpclient.LMTPOptions{Socket: t.LMTP.Socket, SMTP: SMTPClientOptions(f)}), nil
	case t.Maildir != nil:
		return maildirTransport(f, path+".maildir", t.Maildir)
	case t.Mbox != nil:
		return mboxTransport(f, path+".mbox", t.Mbox)
	case t.Pipe != nil:
		return pipeTransport(f, path+".pipe", t.Pipe)
	case t.HTTP != nil:
		return webhookTransport(f, path+".http", t.HTTP)
	}
	return transport.Discard{}, nil
}

// RunsAsOtherUsers reports whether any transport runs as a user other than node.
func RunsAsOtherUsers(f *config.File, node runas.User) bool {
	for _, t := range f.Transports {
		if (t.Mbox != nil && t.Mbox.User == "") || (t.Pipe != nil && t.Pipe.Account != "") {
			return true // the user depends on the recipient
		}
		if name := transportUser(t); name != "" {
			if runAs, err := runas.LookupUser(name); err == nil && !runAs.Is(node) {
				return true
			}
		}
	}
	return false
}

// CheckTransportUsers returns an error for each transport whose user this process cannot act as. describe supplies the
// text.
func CheckTransportUsers(f *config.File, describe func(runas.User) string) strict.ConfigErrors {
	var all strict.ConfigErrors
	for i, t := range f.Transports {
		path := fmt.Sprintf("transports[%d].pipe.user", i)
		switch {
		case t.Maildir != nil:
			path = fmt.Sprintf("transports[%d].maildir.user", i)
		case t.Mbox != nil && t.Mbox.User != "":
			path = fmt.Sprintf("transports[%d].mbox.user", i)
		case t.Pipe == nil || t.Pipe.Account != "":
			continue
		}
		runAs, err := runas.LookupUser(cmp.Or(transportUser(t), f.User))
		if err != nil || runAs.CheckPermitted() == nil {
			continue
		}
		if errs, ok := errors.AsType[strict.ConfigErrors](f.ErrorAt(path, describe(runAs))); ok {
			all = append(all, errs...)
		}
	}
	return all
}

// transportUser returns the user that a transport runs as, or "" for the node's.
func transportUser(t config.Transport) string {
	switch {
	case t.Maildir != nil:
		return t.Maildir.User
	case t.Mbox != nil:
		return t.Mbox.User
	case t.Pipe != nil:
		return t.Pipe.User
	}
	return ""
}

// RootMaildirTransports returns the Maildir transports that have no user while the node runs as root.
func RootMaildirTransports(f *config.File) (names []string) {
	for _, t := range f.Transports {
		if t.Maildir != nil && t.Maildir.User == "" && f.User == "" && os.Geteuid() == 0 {
			names = append(names, t.Name)
		}
	}
	return names
}

// deliveryHeaders compiles the keys original_to and delivered_to of the transport at path.
func deliveryHeaders(f *config.File, path, originalTo, deliveredTo string) (h local.Headers, err error) {
	if originalTo != "" {
		h.OriginalTo, err = f.Env().Text(originalTo, config.RouterVariableGroups()...)
		if err != nil {
			return h, f.ErrorAt(path+".original_to", err.Error())
		}
	}
	if deliveredTo != "" {
		h.DeliveredTo, err = f.Env().Text(deliveredTo, config.RouterVariableGroups()...)
		if err != nil {
			return h, f.ErrorAt(path+".delivered_to", err.Error())
		}
	}
	return h, nil
}

// maildirTransport builds a Maildir transport.
func maildirTransport(f *config.File, path string, m *value.Maildir) (transport.Opener, error) {
	o := local.MaildirOptions{
		Hostname: f.Hostname,
		Quota:    local.Quota{Bytes: int64(m.Quota), Messages: int64(m.QuotaMessages)},
	}
	var err error
	o.Headers, err = deliveryHeaders(f, path, m.OriginalTo, m.DeliveredTo)
	if err != nil {
		return nil, err
	}
	if m.Path != "" {
		o.Path, err = f.Env().Text(m.Path, config.RouterVariableGroups()...)
		if err != nil {
			return nil, fmt.Errorf("%s.path: %w", path, err)
		}
	}
	o.Owner, err = runas.LookupUser(cmp.Or(m.User, f.User))
	if err != nil {
		return nil, f.ErrorAt(path+".user", err.Error())
	}
	return local.NewMaildir(o), nil
}

// mboxTransport builds an mbox transport.
func mboxTransport(f *config.File, path string, m *value.Mbox) (transport.Opener, error) {
	o := local.MboxOptions{Spool: filepath.Join(f.DataDir, "spool")}
	var err error
	o.Headers, err = deliveryHeaders(f, path, m.OriginalTo, m.DeliveredTo)
	if err != nil {
		return nil, err
	}
	if m.Path != "" {
		o.Path, err = f.Env().Text(m.Path, config.RouterVariableGroups()...)
		if err != nil {
			return nil, fmt.Errorf("%s.path: %w", path, err)
		}
	}
	if m.User == "" {
		return local.NewMbox(o), nil
	}
	runAs, err := runas.LookupUser(m.User)
	if err != nil {
		return nil, f.ErrorAt(path+".user", err.Error())
	}
	o.Owner = &runAs
	return local.NewMbox(o), nil
}

// pipeTransport builds a transport that runs a command.
func pipeTransport(f *config.File, path string, p *value.Pipe) (transport.Opener, error) {
	o := local.PipeOptions{
		Timeout: time.Duration(p.Timeout), MaxOutputBytes: int(p.MaxOutput),
		TemporaryStatuses: p.TemporaryExitCodes, MaxProcesses: p.MaxProcesses, Environment: map[string]*policy.Template{},
		Spool: filepath.Join(f.DataDir, "spool"), InMemory: f.Encryption.Enabled(),
		AllowLeadingDash: p.AllowDash, AllowSetuid: p.AllowSetUID,
		// As in other servers, commands from aliases get a From line, which vacation(1) requires.
		FromLine: len(p.Command) == 0,
	}
	if p.FromLine != nil {
		o.FromLine = *p.FromLine
	}
	for i, a := range p.Command {
		if i == 0 {
			o.Command = a
			continue
		}
		x, err := compileTemplate(f, fmt.Sprintf("%s.command[%d]", path, i), a)
		if err != nil {
			return nil, err
		}
		o.Arguments = append(o.Arguments, x)
	}
	for name, value := range p.Environment {
		x, err := compileTemplate(f, path+".environment."+name, value)
		if err != nil {
			return nil, err
		}
		o.Environment[name] = x
	}
	var err error
	o.Headers, err = deliveryHeaders(f, path, p.OriginalTo, p.DeliveredTo)
	if err != nil {
		return nil, err
	}
	if p.Account != "" {
		o.Account, err = f.Env().Text(p.Account, config.RouterVariableGroups()...)
		if err != nil {
			return nil, fmt.Errorf("%s.account: %w", path, err)
		}
		return local.NewPipe(o), nil
	}
	o.Owner, err = runas.LookupUser(cmp.Or(p.User, f.User))
	if err != nil {
		return nil, f.ErrorAt(path+".user", err.Error())
	}
	if o.Owner.UID() == 0 {
		return nil, f.ErrorAt(path, "the command would run as root; set \"user\" to an unprivileged account, either in this transport or at the top level of the configuration")
	}
	return local.NewPipe(o), nil
}

// webhookTransport builds an HTTP transport.
func webhookTransport(f *config.File, path string, h *value.HTTP) (transport.Opener, error) {
	o := webhook.Options{Timeout: time.Duration(h.Timeout), Headers: map[string]*policy.Template{}}
	_, rest, _ := strings.Cut(h.URL, "://")
	o.Host, _, _ = strings.Cut(rest, "/")
	if strings.Contains(o.Host, "$") { // the host depends on the recipient
		o.Host = ""
	}
	var err error
	o.URL, err = compileTemplate(f, path+".url", h.URL)
	if err != nil {
		return nil, err
	}
	for name, value := range h.Headers {
		x, err := compileTemplate(f, path+".headers."+name, value)
		if err != nil {
			return nil, err
		}
		o.Headers[name] = x
	}
	if h.CA != "" {
		roots, err := textfile.LoadRoots(h.CA)
		if err != nil {
			return nil, f.ErrorAt(path+".ca", err.Error())
		}
		o.TLS = &tls.Config{RootCAs: roots}
	}
	return webhook.New(o), nil
}

// compileTemplate compiles text with ${expressions}. An error is located at path.
func compileTemplate(f *config.File, path, text string) (*policy.Template, error) {
	x, err := f.Env().Template(text, config.RouterVariableGroups()...)
	if err != nil {
		return x, f.ErrorAt(path, err.Error())
	}
	return x, nil
}

// SMTPClientOptions returns the base options of the node's SMTP client.
func SMTPClientOptions(f *config.File) smtpclient.Options {
	return smtpclient.Options{Hostname: f.Hostname}
}

// DefaultPort returns the default port of a transport: 25, or 24 for LMTP, which must not use the SMTP port
// (RFC 2033, section 5).
func DefaultPort(f *config.File, transport string) uint16 {
	for _, t := range f.Transports {
		if t.Name == transport && t.LMTP != nil {
			return 24
		}
	}
	return 25
}
