package exim

import (
	"cmp"
	"errors"
	"path"
	"slices"
	"strings"

	"quorumta/internal/lazyregexp"
	"quorumta/migrate"
)

// convertTransports adds each Exim transport that is used and can be converted to c.result.Transports. It reports the
// outcome for all of them.
func (c *conversion) convertTransports() {
	for _, d := range c.file.Drivers["transports"] {
		kind, _ := findOption(d.Options, "driver")
		row := migrate.Mapping{}.With("name", d.Name)
		protocol, _ := findOption(d.Options, "protocol")
		switch {
		case c.skippedTransports[d.Name]:
			c.reportConverted(configOption{configLine: d.configLine}, migrate.NotNeededPrefix+"no converted router delivers through this transport")
			row = nil
		case kind.Value == "smtp" && protocol.Value == "lmtp":
			row = row.With("lmtp", migrate.Mapping{})
			c.reportConverted(protocol, "transports[].lmtp")
		case kind.Value == "smtp":
			row = row.With("smtp", c.convertSMTPTransport(d))
			if protocol.Value == "smtp" || protocol.Value == "smtps" {
				c.reportConverted(protocol, "transports[].smtp.tls.implicit")
			}
		case kind.Value == "lmtp" && slices.ContainsFunc(d.Options, func(o configOption) bool { return o.Name == "socket" && !strings.Contains(o.Value, "$") }):
			o, _ := findOption(d.Options, "socket")
			row = row.With("lmtp", migrate.Mapping{}.With("socket", o.Value))
			c.reportConverted(o, "transports[].lmtp.socket")
		case kind.Value == "appendfile":
			row = c.convertAppendfile(d, row)
		case kind.Value == "pipe":
			row = c.convertPipe(d, row)
		default:
			c.report(configOption{configLine: d.configLine}, migrate.Omitted,
				"the transport driver "+kind.Value+" cannot be converted; define a replacement in transports")
			row = nil
		}
		if row == nil {
			c.skippedDrivers[d.configLine] = true
			continue
		}
		c.reportConverted(kind, "determines the type of the transport "+d.Name)
		c.reportConverted(configOption{configLine: d.configLine}, "the transport "+d.Name)
		c.result.Transports = append(c.result.Transports, row)
	}
}

// hasTransport reports whether the named transport was converted.
func (c *conversion) hasTransport(name string) bool {
	for _, t := range c.result.Transports {
		if t.Get("name") == name {
			return true
		}
	}
	return false
}

// commandWord matches one word of a command, quoted or not. Exim splits a command before it expands the words.
var commandWord = lazyregexp.New(`"(?:[^"\\]|\\.)*"|'[^']*'|\S+`)

// convertPipe adds the settings of a pipe transport to row, or returns nil if it cannot be converted. Without
// a command, the transport runs those that aliases specify.
func (c *conversion) convertPipe(d driverConfig, row migrate.Mapping) migrate.Mapping {
	user, perAccount := c.deliveryUser(d)
	command, runs := findOption(d.Options, "command")
	p := migrate.Mapping{}
	if strings.Contains(user.Value, "$") && !perAccount {
		c.report(user, migrate.Omitted, "the transport is omitted because a command must run as a fixed user or as the recipient's account")
		return nil
	}
	if runs {
		words, err := c.compileCommand(d, command.Value)
		if err == nil && user.Value == "" && !perAccount {
			err = errors.New("no user is set for the command")
		}
		if err != nil {
			c.report(command, migrate.Omitted, err.Error()+"; define a replacement in transports")
			return nil
		}
		p = p.With("command", words)
		if migrate.SetIDProgram(words[:1]) != "" {
			c.report(command, migrate.Stricter, words[0]+migrate.LosesPrivilegesReason)
		}
		c.reportConverted(command, "transports[].pipe.command")
		// Exim starts with a "From " line unless message_prefix overrides it.
		prefix, set := findOption(d.Options, "message_prefix")
		p = p.With("from_line", !set || strings.HasPrefix(prefix.Value, "From "))
	}
	p = p.With("temporary", c.temporaryStatuses(d))
	c.reportConverted(user, "transports[].pipe.user")
	if perAccount {
		return row.With("pipe", p.With("account", migrate.RecipientAccount().Text))
	}
	return row.With("pipe", p.With("user", cmp.Or(user.Value, "nobody")))
}

// temporaryStatuses converts temp_errors. It returns nil if the option is not a list of numbers.
func (c *conversion) temporaryStatuses(d driverConfig) []string {
	o, value := c.constantOption(d, "temp_errors")
	statuses := splitList(value, ':')
	if len(statuses) == 0 || slices.ContainsFunc(statuses, func(text string) bool { return !digitsPattern.MatchString(text) }) {
		return nil
	}
	c.reportConverted(o, "transports[].pipe.temporary")
	return statuses
}

// compileCommand splits a pipe command into its program and arguments, and converts each to a template.
func (c *conversion) compileCommand(d driverConfig, command string) (words []string, err error) {
	if shell, _ := findOption(d.Options, "use_shell"); isTrue(shell.Value) {
		return nil, errors.New("use_shell cannot be converted, because addresses are never inserted into a shell command line")
	}
	for _, text := range commandWord.FindAllString(command, -1) {
		if len(text) > 1 && text[0] == '\'' {
			text = text[1 : len(text)-1]
		}
		e, err := c.localDeliveryScope().compileString(unquoteValue(text))
		if err != nil {
			return nil, err
		}
		words = append(words, e.Template())
	}
	if len(words) == 0 || !strings.HasPrefix(words[0], "/") {
		return nil, errors.New("the command does not start with an absolute path")
	}
	return words, nil
}

// localDeliveryScope returns the scope for local transports, in which Exim's routers have lowercased the local
// part.
func (c *conversion) localDeliveryScope() scope {
	local := migrate.Member("rcpt.local.lowerAscii()")
	return scope{conversion: c, names: map[string]migrate.Expression{"local_part": local, "local_part_data": local}}
}

// deliveryUser returns the user option of a transport, or else of a router that uses it. perAccount is set if
// delivery runs as the recipient's account.
func (c *conversion) deliveryUser(d driverConfig) (user configOption, perAccount bool) {
	isAccount := func(value string) bool {
		return slices.Contains([]string{"local_part", "local_part_data", "local_user_uid"}, strings.Trim(value, "${}"))
	}
	if user, ok := findOption(d.Options, "user"); ok {
		return user, strings.HasPrefix(user.Value, "$") && isAccount(user.Value)
	}
	for _, r := range c.file.Drivers["routers"] {
		if pipes, _ := findOption(r.Options, "pipe_transport"); pipes.Value == d.Name {
			if user, ok := findOption(r.Options, "user"); ok && !strings.Contains(user.Value, "$") {
				return user, false
			}
		}
		if transport, _ := findOption(r.Options, "transport"); transport.Value != d.Name {
			continue
		}
		if user, ok := findOption(r.Options, "user"); ok {
			return user, strings.HasPrefix(user.Value, "$") && isAccount(user.Value)
		}
		if local, _ := findOption(r.Options, "check_local_user"); local.Value == "true" {
			return configOption{}, true
		}
	}
	return configOption{}, false
}

// convertAppendfile adds the settings of a Maildir or mbox transport to row, or returns nil if the path cannot
// be converted.
func (c *conversion) convertAppendfile(d driverConfig, row migrate.Mapping) migrate.Mapping {
	m := migrate.Mapping{}
	kind := "maildir"
	location, ok := findOption(d.Options, "directory")
	if _, isMaildir := findOption(d.Options, "maildir_format"); !ok && !isMaildir {
		kind = "mbox"
		location, ok = findOption(d.Options, "file")
	}
	if ok { // otherwise aliases supply the path
		e, err := c.localDeliveryScope().compileString(location.Value)
		if err != nil {
			c.report(location, migrate.Omitted, err.Error())
			return nil
		}
		if strings.Contains(location.Value, "home") {
			c.report(location, migrate.Stricter, "the mailbox is in the user's home directory"+migrate.HiddenHomesReason)
		}
		c.reportConverted(location, "transports[]."+kind+".path")
		m = m.With("path", e.Text)
	}
	if o, _ := c.deliveryUser(d); strings.Contains(o.Value, "$") {
		c.report(o, migrate.Partial, "each mailbox is written as its owner, which requires the node to run as root")
	} else if o.Value != "" {
		m = m.With("user", o.Value)
		c.reportConverted(o, "transports[]."+kind+".user")
	}
	return row.With(kind, m)
}

// convertSMTPTransport returns the settings of an smtp transport, and also converts its DKIM and rewrite
// options.
func (c *conversion) convertSMTPTransport(d driverConfig) migrate.Mapping {
	settings := migrate.Mapping{}
	tls := migrate.Mapping{}
	if ca, ok := findOption(d.Options, "tls_verify_certificates"); ok && strings.HasPrefix(ca.Value, "/") && !strings.Contains(ca.Value, "$") {
		tls = tls.With("ca", ca.Value)
		c.reportConverted(ca, "transports[].smtp.tls.ca")
	}
	if cert, path := c.constantOption(d, "tls_certificate"); strings.HasPrefix(path, "/") {
		if key, keyPath := c.constantOption(d, "tls_privatekey"); key.Value == "" || strings.HasPrefix(keyPath, "/") {
			tls = tls.With("cert", path).With("key", cmp.Or(keyPath, path))
			c.reportConverted(cert, "transports[].smtp.tls.cert")
			c.reportConverted(key, "transports[].smtp.tls.key")
		}
	}
	if protocol, _ := findOption(d.Options, "protocol"); protocol.Value == "smtps" {
		tls = tls.With("implicit", true)
	}
	if len(tls) > 0 {
		settings = settings.With("tls", tls)
	}
	nodeScope := scope{conversion: c, names: map[string]migrate.Expression{"primary_hostname": migrate.Member("hostname")}} // each node greets with its own
	// Each pair is an Exim option and its key in the transport.
	for _, pair := range [][2]string{{"helo_data", "helo"}, {"interface", "source"}} {
		if option, ok := findOption(d.Options, pair[0]); ok {
			if e, err := nodeScope.compileString(option.Value); err == nil {
				settings = settings.With(pair[1], e.Text)
				c.reportConverted(option, "transports[].smtp."+pair[1])
			}
		}
	}
	c.convertDKIM(d)
	c.convertTransportRewrites(d)
	if pair, _ := findOption(c.file.Main, "disable_ipv6"); isTrue(pair.Value) {
		settings = settings.With("ip", "4")
	}
	return settings.With("auth", c.convertRelayAuth(d))
}

// constantOption returns an option of a driver and its expanded value, which is empty unless it is constant.
func (c *conversion) constantOption(d driverConfig, name string) (configOption, string) {
	o, _ := findOption(d.Options, name)
	before := c.caveats
	if e, err := c.defaultScope().compileString(o.Value); err == nil {
		if text, isConstant := e.Constant(); isConstant {
			return o, text
		}
	}
	c.caveats = before
	return o, ""
}

// headerSettings converts the headers_add and headers_remove options of a router and of its transport, which are
// both router settings in quorumta.
func (c *conversion) headerSettings(drivers ...driverConfig) migrate.Mapping {
	var removed, added []string
	for _, d := range drivers {
		if o, names := c.constantOption(d, "headers_remove"); names != "" {
			removed = append(removed, splitList(names, ':')...)
			for _, name := range c.addedHeaders {
				if slices.ContainsFunc(splitList(names, ':'), func(pattern string) bool {
					matches, _ := path.Match(strings.ToLower(pattern), strings.ToLower(name))
					return matches
				}) {
					c.report(o, migrate.Changed, name+" is not removed if a policy rule has added it; remove it from that rule, or limit the rule to the recipients that may see it")
				}
			}
			c.reportConverted(o, "routers[].headers_remove")
		}
		o, ok := findOption(d.Options, "headers_add")
		if fields, err := c.compileFields(o.Value); ok && err == nil {
			added = append(added, fields...)
			c.reportConverted(o, "routers[].headers_add")
		}
	}
	return migrate.Mapping{}.With("headers_remove", removed).With("headers_add", added)
}

// compileFields returns an expression for each line of a headers_add option. It fails if a line continues a header,
// or if the break between two lines is inside an expansion item.
func (c *conversion) compileFields(value string) (fields []string, err error) {
	for line := range strings.SplitSeq(strings.ReplaceAll(value, `\n`, "\n"), "\n") {
		if line == "" {
			continue
		}
		e, err := c.defaultScope().compileString(line)
		if err != nil {
			return nil, err
		}
		if !fieldName.MatchString(e.Template()) {
			return nil, errors.New("a line does not start with a header name")
		}
		fields = append(fields, e.Text)
	}
	return fields, nil
}
