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
	// These services are added with their standard commands unless master.cf defines them.
	missingServices := maps.Clone(builtInTransports)
	missingServices["cleanup"] = "cleanup"
	for _, svc := range c.services {
		if svc.kind == "inet" && svc.text == "postscreen" {
			svc.options = c.postscreenParameters(svc)
			svc.text = "smtpd"
		}
		if addresses := c.listenAddresses(svc); svc.kind == "inet" && svc.text == "smtpd" && len(addresses) > 0 {
			svc.name = addresses[0]
		} else if svc.kind != "unix" || svc.text == "smtpd" {
			continue
		}
		delete(missingServices, svc.name)
		instance := instanceService{Name: svc.name, Command: svc.text}
		for _, name := range svc.options.order {
			instance.Options = append(instance.Options, name+" = "+svc.options.settings[name].text)
		}
		s.config.Services = append(s.config.Services, instance)
	}
	for name, command := range missingServices {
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

// Subjects implements migrate.ProbeServer. It returns the listeners, and the addresses, domains and networks that the
// parameters and their table files mention. Parameters with "password" in their name are skipped.
func (s *server) Subjects() migrate.ProbeSubjects {
	var subjects migrate.ProbeSubjects
	for _, svc := range s.config.Services {
		if svc.Command != "smtpd" {
			continue
		}
		subjects.Listeners = append(subjects.Listeners, svc.Name)
		if slices.Contains(svc.Options, "smtpd_sasl_auth_enable = yes") ||
			(isEnabled(s.main, "smtpd_sasl_auth_enable") && !slices.Contains(svc.Options, "smtpd_sasl_auth_enable = no")) {
			subjects.Authenticating = append(subjects.Authenticating, svc.Name)
		}
	}
	for _, name := range []string{"relay_domains", "mydestination", "myorigin", "mynetworks"} {
		subjects.Scan(s.main.value(name))
	}
	classes := splitList(s.main.value("smtpd_restriction_classes"))
	for _, p := range s.allParameters() {
		for _, name := range p.order {
			if strings.Contains(name, "password") {
				continue
			}
			subjects.Scan(p.value(name))
			for _, m := range tableFile.FindAllStringSubmatch(p.value(name), -1) {
				if tableParameter.MatchString(name) || slices.Contains(classes, name) {
					s.scanTable(&subjects, m[1], name == "alias_maps")
				}
			}
		}
	}
	if _, set := s.main.find("alias_maps"); !set {
		s.scanTable(&subjects, "/etc/aliases", true)
	}
	if s.main.value("inet_protocols") == "ipv4" {
		subjects.Networks = slices.DeleteFunc(subjects.Networks, func(net netip.Prefix) bool { return net.Addr().Is6() })
	}
	return subjects
}

// scanTable adds the addresses, domains and networks in the table file at path to subjects, from which the probes are
// generated. A key that is a bare user name is added as an address in a local domain, if the file is an alias table
// or maps the key to an address.
func (s *server) scanTable(subjects *migrate.ProbeSubjects, path string, isAliasTable bool) {
	// The local domain is the first entry of mydestination that has a dot, or else myhostname.
	localDomain := append(slices.DeleteFunc(splitList(s.main.value("mydestination")), func(d string) bool { return !strings.Contains(d, ".") }),
		s.main.value("myhostname"))[0]
	for _, line := range s.readTable(path) {
		subjects.Scan(line.text)
		// In an alias table, a colon follows the key.
		key, result := splitEntry(strings.Replace(line.text, ":", " ", 1))
		if !strings.ContainsAny(key, "@./") && (isAliasTable || strings.Contains(result, "@")) {
			subjects.Scan(key + "@" + localDomain)
		}
	}
}

// UnobservableChanges implements migrate.ProbeServer.
func (s *server) UnobservableChanges() []string {
	return []string{"the headers of mail that is delivered locally or forwarded by a local alias"}
}
