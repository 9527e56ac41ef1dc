package postfix

import (
	"context"
	"errors"
	"maps"
	"net/netip"
	"path/filepath"
	"slices"
	"strings"

	"quorumta/internal/lazyregexp"
	"quorumta/internal/textfile"
	"quorumta/migrate"
)

// server is the installed Postfix with a configuration. It implements migrate.ProbeServer.
type server struct {
	*conversion
	config instanceConfig
}

// Open returns the installed Postfix with the main.cf at path and the master.cf next to it, if there is one.
func Open(path string) (migrate.ProbeServer, error) {
	source := Source{Main: path, Postconf: FindPostconf()}
	if master := filepath.Join(filepath.Dir(path), "master.cf"); migrate.FileMayExist(master) {
		source.Master = master
	}
	c, err := newConversion(source)
	if err != nil {
		return nil, err
	}
	if c.main.postconf == nil {
		return nil, errors.New("cannot query Postfix: " + strings.TrimPrefix(c.result.Parser, migrate.BuiltInParser+", because "))
	}
	text, err := textfile.Read(path)
	if err != nil {
		return nil, err
	}
	s := &server{c, instanceConfig{Main: string(text), Dir: filepath.Dir(path), Value: c.main.value}}
	for _, m := range tableFile.FindAllStringSubmatch(c.main.value("alias_maps"), -1) {
		for _, l := range c.readTable(m[1]) {
			if name, target := splitEntry(strings.Replace(l.text, ":", " ", 1)); target == "/dev/null" {
				s.config.DevNullAliases = append(s.config.DevNullAliases, strings.ToLower(name))
			}
		}
	}
	standard := maps.Clone(builtInTransports)
	standard["cleanup"] = "cleanup"
	for _, x := range c.services {
		if x.kind == "inet" && x.text == "postscreen" {
			x.options = c.postscreenParameters(x)
			x.text = "smtpd"
		}
		if addresses := c.listenAddresses(x); x.kind == "inet" && x.text == "smtpd" && len(addresses) > 0 {
			x.name = addresses[0]
		} else if x.kind != "unix" || x.text == "smtpd" {
			continue
		}
		delete(standard, x.name)
		one := instanceService{Name: x.name, Command: x.text}
		for _, name := range x.options.order {
			one.Options = append(one.Options, name+" = "+x.options.settings[name].text)
		}
		s.config.Services = append(s.config.Services, one)
	}
	for name, command := range standard {
		s.config.Services = append(s.config.Services, instanceService{Name: name, Command: command})
	}
	return s, nil
}

// Query implements migrate.ProbeServer.
func (s *server) Query(ctx context.Context, probes []migrate.Probe) ([]migrate.ProbeResult, error) {
	return queryInstance(ctx, s.config, probes)
}

// tableFile matches a reference to a list file or a text table, and captures the path.
var tableFile = lazyregexp.New(`(?:^|[\s,{!]|(?:hash|btree|lmdb|cdb|dbm|cidr|regexp|pcre):)(/[^\s,{}]+)`)

// tableParameter matches the names of parameters whose tables decide which mail is accepted and where it goes.
var tableParameter = lazyregexp.New(`(_restrictions|_domains|_maps|^mynetworks|^mydestination)$`)

// Subjects implements migrate.ProbeServer.
func (s *server) Subjects() migrate.ProbeSubjects {
	var all migrate.ProbeSubjects
	for _, x := range s.config.Services {
		if x.Command != "smtpd" {
			continue
		}
		all.Listeners = append(all.Listeners, x.Name)
		if slices.Contains(x.Options, "smtpd_sasl_auth_enable = yes") || (isEnabled(s.main, "smtpd_sasl_auth_enable") && !slices.Contains(x.Options, "smtpd_sasl_auth_enable = no")) {
			all.Authenticating = append(all.Authenticating, x.Name)
		}
	}
	for _, name := range []string{"relay_domains", "mydestination", "myorigin", "mynetworks"} {
		all.Scan(s.main.value(name))
	}
	classes := splitList(s.main.value("smtpd_restriction_classes"))
	for _, p := range s.allParameters() {
		for _, name := range p.order {
			if strings.Contains(name, "password") {
				continue
			}
			all.Scan(p.value(name))
			for _, m := range tableFile.FindAllStringSubmatch(p.value(name), -1) {
				if tableParameter.MatchString(name) || slices.Contains(classes, name) {
					s.scanTable(&all, m[1], name == "alias_maps")
				}
			}
		}
	}
	if _, set := s.main.find("alias_maps"); !set {
		s.scanTable(&all, "/etc/aliases", true)
	}
	if s.main.value("inet_protocols") == "ipv4" {
		all.Networks = slices.DeleteFunc(all.Networks, func(net netip.Prefix) bool { return net.Addr().Is6() })
	}
	return all
}

// scanTable adds the subjects in a table file. A key without a domain is tried in a local domain if the table
// holds aliases or maps the key to an address.
func (s *server) scanTable(all *migrate.ProbeSubjects, path string, aliases bool) {
	local := append(slices.DeleteFunc(splitList(s.main.value("mydestination")), func(d string) bool { return !strings.Contains(d, ".") }), s.main.value("myhostname"))[0]
	for _, l := range s.readTable(path) {
		all.Scan(l.text)
		key, result := splitEntry(strings.Replace(l.text, ":", " ", 1))
		if !strings.ContainsAny(key, "@./") && (aliases || strings.Contains(result, "@")) {
			all.Scan(key + "@" + local)
		}
	}
}

// UnobservableChanges implements migrate.ProbeServer.
func (s *server) UnobservableChanges() []string {
	return []string{"the headers of mail that is delivered locally or forwarded by a local alias"}
}
