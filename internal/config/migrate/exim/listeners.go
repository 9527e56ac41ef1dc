package exim

import (
	"cmp"
	"errors"
	"regexp"
	"slices"
	"strings"

	"quorumta/internal/config/migrate"
	"quorumta/internal/config/migrate/exim/expansion"
	"quorumta/internal/config/migrate/exim/settings"
)

// withOwnPort is one of local_interfaces that has a port: 192.0.2.1.587, or [192.0.2.1]:587.
var withOwnPort = regexp.MustCompile(`^(?:(\d+(?:\.\d+){3}|[0-9a-fA-F]*:[0-9a-fA-F:]*)\.|\[(.*)\]:)(\d+)$`)

// endpoint is a listener's name, and where it takes mail.
type endpoint struct{ name, host, port string }

// texts are the constant members of a main option that is a list.
func (c *conversion) texts(name, otherwise string) (texts []string) {
	value, ok := c.option(name)
	if !ok {
		value = otherwise
	}
	t, err := expansion.Parse(value)
	if err != nil {
		return nil
	}
	list, _ := members(t)
	for _, m := range list {
		if text, known := constant(m); known {
			texts = append(texts, text)
		}
	}
	return texts
}

// endpoints are the addresses and ports where Exim takes mail.
func (c *conversion) endpoints() (all []endpoint) {
	names := migrate.Names{}
	for _, port := range c.texts("daemon_smtp_ports", "smtp") {
		for _, host := range c.texts("local_interfaces", "0.0.0.0") {
			e := endpoint{host: host, port: cmp.Or(ports[port], port)}
			if m := withOwnPort.FindStringSubmatch(host); m != nil {
				e.host, e.port = m[1]+m[2], m[3]
			}
			switch {
			case e.host == "0.0.0.0" || e.host == "::0" || e.host == "::":
				e.host = ""
			case strings.Contains(e.host, ":"):
				e.host = "[" + e.host + "]"
			}
			if !slices.Contains(all, e) {
				all = append(all, e)
			}
		}
	}
	everywhere := slices.Clone(all)
	all = slices.DeleteFunc(all, func(e endpoint) bool { return e.host != "" && slices.Contains(everywhere, endpoint{port: e.port}) })
	for i := range all {
		all[i].name = names.New("port" + all[i].port)
	}
	return all
}

// receivedPort is $received_port: that of the listener, and -1 for mail of programs.
func (c *conversion) receivedPort() migrate.Expression {
	port := migrate.Text("-1")
	for _, e := range slices.Backward(c.endpoints()) {
		port = migrate.Choice(migrate.Relation(migrate.Member("client.listener"), "==", migrate.Text(e.name)), migrate.Text(e.port), port)
	}
	return port
}

// receivedAddress is $received_ip_address, where each listener has one address.
func (c *conversion) receivedAddress() (migrate.Expression, error) {
	address := migrate.Text("")
	for _, e := range slices.Backward(c.endpoints()) {
		if e.host == "" {
			return address, errors.New("the local IP address of a connection is available only if local_interfaces lists each address")
		}
		address = migrate.Choice(migrate.Relation(migrate.Member("client.listener"), "==", migrate.Text(e.name)), migrate.Text(strings.Trim(e.host, "[]")), address)
	}
	return address, nil
}

// listeners are the ports where Exim takes mail.
func (c *conversion) listeners() {
	if o, ok := settings.Get(c.file.Main, "received_header_text"); ok && !regexp.MustCompile(`sender_(host|rcvhost|helo|fullhost)`).MatchString(o.Value) {
		c.submission = c.submission.With("hide_client", true)
		c.took(o, "converted to submission.hide_client, which omits the submitting client from the Received header")
	}
	implicit := c.texts("tls_on_connect_ports", "")
	offered, set := settings.Get(c.file.Main, "tls_advertise_hosts")
	hasCertificate, wanted := c.result.Sections.Get("tls") != nil, !set || offered.Value != ""
	if wanted && !hasCertificate {
		c.note(offered, migrate.LeftOut, "tls_certificate is not set, and unlike recent Exim versions quorumta does not generate a certificate; the listeners offer no TLS until you set one in the tls section")
	}
	for _, e := range c.endpoints() {
		row := migrate.Row{}.With("name", e.name).With("address", e.host+":"+e.port)
		switch {
		case !hasCertificate:
		case slices.ContainsFunc(implicit, func(port string) bool { return cmp.Or(ports[port], port) == e.port }):
			row = row.With("tls", "implicit")
		case wanted:
			row = row.With("tls", "offer")
		}
		c.result.Listeners = append(c.result.Listeners, row.With("logins", c.offered(row.Get("tls") != nil)).With("submission", c.submission))
	}
}

// programs takes the mail of the sendmail command, which the ACLs for SMTP do not see.
func (c *conversion) programs() {
	if c.Programs == "" {
		return
	}
	_, domain, _ := strings.Cut(c.result.Sections.Get("postmaster").(string), "@")
	c.result.ListenForPrograms(c.Programs, domain)
	c.result.AcceptPrograms()
	c.result.Filters = migrate.ForClients(c.result.Filters)
	if len(c.result.Content) > 0 {
		c.result.Content = append(migrate.Rules([]migrate.Step{{Name: "programs", Do: "accept"}}, migrate.FromPrograms(), true), c.result.Content...)
	}
}
