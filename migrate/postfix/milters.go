package postfix

import (
	"path/filepath"
	"slices"
	"strings"
	"time"

	"quorumta/migrate"
)

// milterUse is a milter and the listeners whose mail it filters.
type milterUse struct {
	row              migrate.Mapping
	listeners        []string
	filtersLocalMail bool // it filters locally submitted mail
}

// maxFilterTimeout is the largest allowed value of filters[].timeout.
const maxFilterTimeout = 5 * time.Minute

// convertMilters adds a filter for each distinct milter of any service, in order of appearance.
func (c *conversion) convertMilters() {
	var all []*milterUse
	var unparsable []string // unparsable milters of the current parameter
	add := func(spec string, s service) *milterUse {
		row, ok := c.parseMilter(spec, s)
		if !ok {
			unparsable = append(unparsable, spec)
			return &milterUse{}
		}
		for _, m := range all {
			if m.row.Get("milter") == row.Get("milter") {
				return m
			}
		}
		all = append(all, &milterUse{row: row})
		return all[len(all)-1]
	}
	programs := service{options: c.main}
	for _, s := range c.services {
		if s.kind == "inet" && s.text == "smtpd" {
			for _, spec := range splitList(s.options.value("smtpd_milters")) {
				if hasOverride(s.options, "no_milters") {
					break
				}
				m := add(spec, s)
				m.listeners = append(m.listeners, strings.Fields(s.options.settings["#listener"].text)...)
			}
			c.reportMilters(s.options, "smtpd_milters", "filters", unparsable)
			unparsable = nil
		}
		if s.text == "cleanup" {
			programs.chroot = s.chroot
		}
	}
	for _, spec := range splitList(c.main.value("non_smtpd_milters")) {
		if hasOverride(c.serviceParameters("pickup"), "no_milters") {
			break
		}
		m := add(spec, programs)
		m.filtersLocalMail = true
		m.listeners = append(m.listeners, migrate.LocalListener)
	}
	c.reportMilters(c.main, "non_smtpd_milters", "converted to filters for mail submitted through the local socket (the sendmail command)", unparsable)
	names := migrate.NameAllocator{}
	for _, m := range all {
		c.result.Filters = append(c.result.Filters,
			append(migrate.Mapping{{Name: "name", Value: names.Reserve(milterName(m.row.Get("milter").(string)))}}, m.conditionalRow(c.result.Listeners)...))
	}
	if len(all) == 0 {
		return
	}
	switch action := c.main.value("milter_default_action"); action {
	case "accept", "tempfail":
		c.reportConverted("milter_default_action", "filters[].on_error")
	default:
		c.report(c.main, "milter_default_action", migrate.Stricter, "this action is not supported by filters[].on_error; mail is deferred if a milter fails")
	}
	c.reportConverted("milter_content_timeout", "filters[].timeout")
	if c.main.value("smtpd_milter_maps") != "" {
		c.report(c.main, "smtpd_milter_maps", migrate.Changed, "per-client milter selection is not converted, so milters see mail from all clients; use filters[].if to exclude clients")
	}
}

// reportMilters reports a milter parameter as converted, or lists the milters whose addresses could not be
// parsed.
func (c *conversion) reportMilters(p *parameters, name, reason string, unparsable []string) {
	outcome := migrate.Converted
	if len(unparsable) > 0 {
		outcome = migrate.MorePermissive
		reason = "these milters are omitted because their addresses are not of the form inet:HOST:PORT or unix:PATH: " + strings.Join(unparsable, ", ")
	}
	c.report(p, name, outcome, reason)
}

// conditionalRow returns the filter's settings, with a condition if the milter applies to only some listeners.
func (m *milterUse) conditionalRow(listeners []migrate.Mapping) migrate.Mapping {
	var on, off []string
	for _, l := range listeners {
		if name := l.Get("name").(string); slices.Contains(m.listeners, name) {
			on = append(on, name)
		} else {
			off = append(off, name)
		}
	}
	if len(off) == 0 {
		return m.row
	}
	if m.filtersLocalMail {
		return m.row.WithCondition(migrate.Not(onListeners(off)))
	}
	return m.row.WithCondition(onListeners(on))
}

// parseMilter converts inet:host:port, unix:path or { inet:host:port, default_action=accept } to filter
// settings.
func (c *conversion) parseMilter(spec string, s service) (row migrate.Mapping, ok bool) {
	parts := splitList(spec)
	if len(parts) == 0 {
		return nil, false
	}
	settings := map[string]string{"default_action": s.options.value("milter_default_action"), "content_timeout": s.options.value("milter_content_timeout")}
	for _, part := range parts[1:] {
		name, value, _ := strings.Cut(part, "=")
		settings[strings.TrimSpace(name)] = strings.TrimSpace(value)
	}
	kind, address, found := strings.Cut(parts[0], ":")
	switch {
	case !found || address == "":
		return nil, false
	case kind == "inet":
		if !strings.Contains(address, ":") { // only a port, so the host is local
			address = "127.0.0.1:" + address
		}
	case kind == "unix" || kind == "local":
		queueDir := s.options.value("queue_directory")
		if s.chroot && filepath.IsAbs(address) {
			address = filepath.Join(queueDir, address)
		}
		address = resolvePath(queueDir, address)
	default:
		return nil, false
	}
	row = row.With("milter", address)
	if settings["default_action"] == "accept" {
		row = row.With("on_error", "skip")
	}
	if timeout := settings["content_timeout"]; timeout != "" && timeout != parameterDefaults["milter_content_timeout"] {
		if strings.Trim(timeout, "0123456789") == "" {
			timeout += "s"
		}
		if d, err := time.ParseDuration(timeout); err != nil || d > maxFilterTimeout {
			timeout = "5m"
		}
		row = row.With("timeout", timeout)
	}
	return row, true
}

// milterName derives a filter name from a well-known port or socket path, and defaults to "milter".
func milterName(address string) string {
	known := map[string]string{"8891": "opendkim", "8893": "opendmarc", "11332": "rspamd", "7357": "clamav"}
	if name := known[address[strings.LastIndexByte(address, ':')+1:]]; name != "" {
		return name
	}
	if !strings.HasPrefix(address, "/") {
		return "milter"
	}
	for _, name := range []string{"opendkim", "opendmarc", "rspamd", "clamav", "spamass"} {
		if strings.Contains(address, name) {
			return name
		}
	}
	return "milter"
}
