package exim

import (
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"quorumta/internal/lazyregexp"
	"quorumta/migrate"
)

// affixOptions lists the router options that convert directly, with "local_part_" removed from their names.
var affixOptions = []string{"local_part_prefix", "local_part_suffix", "local_part_prefix_optional", "local_part_suffix_optional"}

// convertRouters converts the routers in order.
func (c *conversion) convertRouters() {
	for _, d := range c.file.Drivers["routers"] {
		c.lookupData = map[string]func() migrate.Expression{}
		rows, err := c.convertRouter(d)
		if err != nil {
			c.skippedDrivers[d.configLine] = true
			c.caveats = nil
			rows = c.placeholderRouter(d, err)
		}
		if slices.ContainsFunc(rows, func(r migrate.Mapping) bool { return strings.Contains(fmt.Sprint(r.Get("if")), "header[") }) {
			c.report(configOption{configLine: d.configLine}, migrate.MorePermissive,
				"the router tests a header, which is not available at RCPT time; unknown recipients that it might match are accepted and bounced later")
		}
		c.reportConverted(configOption{configLine: d.configLine}, "the router "+d.Name)
		c.result.Routers = append(c.result.Routers, rows...)
	}
	c.lookupData = nil
}

// placeholderRouter reports a router that cannot be converted, and returns one that defers its mail, since
// later routers would misroute it. It returns nil if the router reads a per-user file or OmitUnsupported is set.
func (c *conversion) placeholderRouter(d driverConfig, reason error) []migrate.Mapping {
	at := configOption{configLine: d.configLine}
	c.hasPlaceholder = true
	if _, own := findOption(d.Options, "file"); own || c.OmitUnsupported {
		c.report(at, migrate.Rerouted, reason.Error()+"; the router is omitted, so its mail falls through to later routers")
		return nil
	}
	cond := migrate.Always()
	for _, o := range d.Options {
		if e, relevant, err := c.convertPrecondition(d, o); relevant && err == nil {
			cond = migrate.And(cond, e)
		}
	}
	c.report(at, migrate.Stricter, reason.Error()+"; mail that this router might match is deferred (451) until you rewrite the router")
	return []migrate.Mapping{
		c.withAffixes(d, migrate.Mapping{}.With("name", d.Name).WithCondition(cond)).With("redirect",
			migrate.Mapping{}.With("data", migrate.Text(":defer: 451 4.3.5 "+d.Name+" has not been migrated yet").Text)),
	}
}

// convertRouter converts one router. It returns several rows if the router has several route_list rules or
// transports.
func (c *conversion) convertRouter(d driverConfig) ([]migrate.Mapping, error) {
	kind, _ := findOption(d.Options, "driver")
	cond, err := c.convertPreconditions(d)
	if err != nil {
		return nil, err
	}
	if cond.IsNever() { // the router never matches
		c.skippedDrivers[d.configLine] = true
		return nil, nil
	}
	base := slices.Clip(c.withAffixes(d, migrate.Mapping{}.With("name", d.Name).WithCondition(cond)))
	unseen, _ := findOption(d.Options, "unseen")
	var rows []migrate.Mapping
	switch kind.Value {
	case "dnslookup":
		rows = []migrate.Mapping{base.With("mx", migrate.Mapping{})}
		if more, _ := findOption(d.Options, "more"); more.Value != "false" { // Exim offers an unknown domain to the next router
			rows[0] = rows[0].With("host_find_failed", "decline")
		}
	case "ipliteral":
		literal := migrate.Member("rcpt.domain").Call("startsWith", migrate.Text("["))
		rows = []migrate.Mapping{migrate.Mapping{}.With("name", d.Name).WithCondition(migrate.And(literal, cond)).With("mx", migrate.Mapping{})}
	case "manualroute":
		rows, err = c.convertManualRoute(d, base, cond)
		if err != nil {
			return nil, err
		}
	case "redirect":
		if rows, ok := c.convertForwardRouter(d, cond); ok {
			return rows, nil
		}
		r, err := c.convertRedirect(d)
		if err != nil {
			return nil, err
		}
		if data, ok := r.Get("data").(string); ok && unseen.Value == "true" {
			c.reportConverted(unseen, "routers[].copy")
			return []migrate.Mapping{base.With("copy", data)}, nil
		}
		rows = []migrate.Mapping{base.With("redirect", r)}
	case "accept":
		rows = []migrate.Mapping{base}
	default:
		return nil, fmt.Errorf("the router driver %s cannot be converted", kind.Value)
	}
	if unseen.Value == "true" {
		if kind.Value == "redirect" {
			return nil, errors.New("the redirect router cannot be converted because it combines the unseen option with an alias file")
		}
		for i := range rows {
			rows[i] = rows[i].With("unseen", true)
		}
		c.reportConverted(unseen, "routers[].unseen")
	}
	c.reportConverted(kind, "determines the type of the router "+d.Name)
	var all []migrate.Mapping
	for _, row := range rows {
		more, err := c.applyGenericOptions(d, row)
		if err != nil {
			return nil, err
		}
		all = append(all, more...)
	}
	return append(all, c.unmatchedRouteList(d, base, all)...), nil
}

// unmatchedRouteList returns a router that fails the addresses which match no rule of a route_list, if d has
// no_more and its rows do not cover them.
func (c *conversion) unmatchedRouteList(d driverConfig, base migrate.Mapping, rows []migrate.Mapping) []migrate.Mapping {
	more, _ := findOption(d.Options, "more")
	if _, has := findOption(d.Options, "route_list"); !has || more.Value != "false" ||
		slices.ContainsFunc(rows, func(r migrate.Mapping) bool { return r.Get("if") == base.Get("if") }) {
		return nil
	}
	row := append(migrate.Mapping{}.With("name", d.Name+"_unmatched"), base[1:]...)
	return []migrate.Mapping{row.With("redirect", migrate.Mapping{}.With("data", migrate.Text(":fail: 550 5.1.2 Unrouteable address").Text))}
}

// withAffixes returns row with the local part prefixes and suffixes of router d.
func (c *conversion) withAffixes(d driverConfig, row migrate.Mapping) migrate.Mapping {
	for _, name := range affixOptions {
		if o, ok := findOption(d.Options, name); ok {
			var value any = o.Value == "true"
			if !strings.HasSuffix(name, "_optional") {
				value = splitList(o.Value, ':')
			}
			row = row.With(strings.TrimPrefix(name, "local_part_"), value)
			c.reportConverted(o, "routers[]."+strings.TrimPrefix(name, "local_part_"))
		}
	}
	return row
}

// convertPrecondition converts one router option to a condition. relevant is false if the option is not a
// precondition.
func (c *conversion) convertPrecondition(d driverConfig, o configOption) (e migrate.Expression, relevant bool, err error) {
	s := c.defaultScope()
	t, err := parseExpansion(o.Value)
	if err != nil {
		return e, true, err
	}
	switch o.Name {
	case "condition":
		e, err = s.compileBool(t)
	case "domains", "local_parts", "senders":
		e, err = s.matchList(listConditions[o.Name].of, migrate.Member(listConditions[o.Name].variable), t)
	case "require_files":
		e, err = s.requiredFiles(t, slices.ContainsFunc(d.Options, func(o configOption) bool { return o.Name == "check_local_user" && o.Value == "true" }))
	case "check_local_user":
		if o.Value == "false" {
			return migrate.Always(), true, nil
		}
		c.report(o, migrate.Partial, "converted to routers[].if; accounts are looked up in /etc/passwd on each node")
		return hasExactKey(c.result.AddLookup("accounts", migrate.Mapping{}.With("file", "/etc/passwd")), migrate.Member("rcpt.local")), true, nil
	case "verify_only", "expn_only", "address_test_only":
		if o.Value == "false" {
			return migrate.Always(), true, nil
		}
		c.report(o, migrate.Stricter, "the router is omitted because it does not deliver mail; the other routers verify recipients")
		return migrate.Never(), true, nil
	default:
		return e, false, nil
	}
	return e, true, err
}

// convertPreconditions returns the conjunction of a router's preconditions.
func (c *conversion) convertPreconditions(d driverConfig) (migrate.Expression, error) {
	cond := migrate.Always()
	for _, o := range d.Options {
		e, relevant, err := c.convertPrecondition(d, o)
		switch {
		case !relevant:
			continue
		case err != nil:
			return e, fmt.Errorf("%s: %w", o.Name, err)
		}
		c.reportConverted(o, "routers[].if")
		cond = migrate.And(cond, e)
	}
	return cond, nil
}

// applyGenericOptions adds the options that are common to all router drivers, and returns one row for each
// transport that the router can select.
func (c *conversion) applyGenericOptions(d driverConfig, row migrate.Mapping) ([]migrate.Mapping, error) {
	s := c.defaultScope()
	if o, ok := findOption(d.Options, "more"); ok && o.Value == "false" {
		row = append(row, migrate.Key{Name: "more", Value: "false"})
		c.reportConverted(o, "routers[].more")
	}
	for _, name := range []string{"errors_to", "address_data"} {
		if o, ok := findOption(d.Options, name); ok {
			// A forced failure would become the null sender, whereas Exim keeps the original one.
			if t, err := parseExpansion(o.Value); err != nil || (name == "errors_to" && t.CanFail()) {
				continue
			}
			if e, err := s.compileString(o.Value); err == nil {
				row = row.With(name, e.Text)
				c.reportConverted(o, "routers[]."+name)
			}
		}
	}
	switch o, _ := findOption(d.Options, "self"); {
	case o.Value == "send" || o.Value == "freeze":
		c.report(o, migrate.Partial, "mail is sent to other services on this machine, but never to the node's own listeners; see routers[].self")
	case slices.Contains([]string{"fail", "defer", "pass"}, o.Value) && (row.Get("hosts") != nil || row.Get("mx") != nil):
		row = row.With("self", o.Value)
		c.reportConverted(o, "routers[].self")
	}
	if o, ok := findOption(d.Options, "host_find_failed"); ok && slices.Contains([]string{"fail", "defer", "pass", "decline"}, o.Value) {
		row = row.With("host_find_failed", o.Value)
		c.reportConverted(o, "routers[].host_find_failed")
	}
	if o, ok := findOption(d.Options, "ignore_target_hosts"); ok && row.Get("redirect") == nil {
		row = row.With("ignore_target_hosts", c.ignoredHosts(o))
	}
	o, ok := findOption(d.Options, "transport")
	if row.Get("redirect") != nil {
		return []migrate.Mapping{row}, nil
	}
	if !ok {
		return nil, errors.New("a router without a transport option cannot be converted")
	}
	e, err := s.compileString(o.Value)
	if err != nil {
		return nil, fmt.Errorf("transport option: %w", err)
	}
	names := e.PossibleLiterals()
	if len(names) == 0 {
		return nil, fmt.Errorf("the transport %s cannot be converted because its name is not constant", o.Value)
	}
	c.reportConverted(o, "routers[].transport")
	var rows []migrate.Mapping
	for i, name := range names {
		condition := migrate.TestString(e, func(text string) bool { return text == name },
			func(migrate.Expression) migrate.Expression { return migrate.Never() })
		if condition.IsNever() || slices.Contains(names[:i], name) {
			continue
		}
		more, err := c.attachTransport(d, narrowRouter(row, condition, i), name)
		if err != nil {
			return nil, err
		}
		if slices.ContainsFunc(more, hasNoDestination) {
			return nil, errors.New("a route without hosts cannot be converted")
		}
		rows = append(rows, more...)
	}
	return rows, nil
}

// hasNoDestination reports whether a router lacks all the keys that say where its mail goes.
func hasNoDestination(row migrate.Mapping) bool {
	return !slices.ContainsFunc(row, func(k migrate.Key) bool {
		return slices.Contains([]string{"hosts", "mx", "upstreams", "accept", "redirect", "copy"}, k.Name)
	})
}

// ignoredHosts returns the value of routers[].ignore_target_hosts for the Exim option of that name.
func (c *conversion) ignoredHosts(o configOption) []string {
	var nets []string
	t, _ := parseExpansion(o.Value) // convertPrecondition has parsed it
	list, _ := splitItems(t)
	for _, m := range list {
		if text, isConstant := constantText(m); isConstant && isNet(text) {
			nets = append(nets, maskNet(text))
		} else {
			c.addCaveat(migrate.Rerouted, "only literal IP addresses and networks are copied to routers[].ignore_target_hosts")
		}
	}
	c.reportConverted(o, "routers[].ignore_target_hosts")
	if nets == nil {
		return nil
	}
	return []string{strings.TrimPrefix(c.result.AddNet("ignored", nets).Text, "nets.")}
}

// narrowRouter returns row with the additional condition is. If i is not 0, the name gets the suffix i+1. A
// condition that is always true leaves row unchanged.
func narrowRouter(row migrate.Mapping, condition migrate.Expression, i int) migrate.Mapping {
	if condition.IsAlways() {
		return row
	}
	one := migrate.Mapping{}
	for _, k := range row {
		switch k.Name {
		case "name":
			if i > 0 {
				k.Value = fmt.Sprintf("%s_%d", k.Value, i+1)
			}
			one = append(one, k)
			before := migrate.Always()
			if text, ok := row.Get("if").(string); ok {
				before = migrate.Condition(text)
			}
			one = one.WithCondition(migrate.And(before, condition))
		case "if": // merged into the condition that follows the name
		default:
			one = append(one, k)
		}
	}
	return one
}

// convertManualRoute converts a manualroute router to one row for route_data, or one for each rule of
// route_list.
func (c *conversion) convertManualRoute(d driverConfig, base migrate.Mapping, cond migrate.Expression) ([]migrate.Mapping, error) {
	if o, ok := findOption(d.Options, "route_data"); ok {
		e, err := c.defaultScope().compileString(o.Value)
		if err != nil {
			return nil, err
		}
		hops := []string{convertHostExpression(undoubleColons(e)).Template()}
		if text, isConstant := e.Constant(); isConstant {
			if text == "" {
				return nil, nil // the router always declines
			}
			hops, err = c.convertRoute(text)
			if err != nil {
				return nil, err
			}
		}
		c.checkValues(o.Value, func(value string) bool { return !plainRoute.MatchString(value) },
			"only host names, IPv4 addresses and ports are converted in a table of routes; rewrite the entry")
		c.reportConverted(o, "routers[].hosts")
		return []migrate.Mapping{base.With("hosts", hops)}, nil
	}
	o, ok := findOption(d.Options, "route_list")
	if !ok {
		return nil, fmt.Errorf("the router has neither route_list nor route_data")
	}
	var rows []migrate.Mapping
	separator := byte(';')
	value := o.Value
	if strings.HasPrefix(value, "<") && len(value) > 1 {
		separator = value[1]
		value = value[2:]
	}
	for i, rule := range splitList(value, separator) {
		pattern, rest := cutField(rule)
		t, err := parseExpansion(pattern)
		if err != nil {
			return nil, err
		}
		condition, err := c.defaultScope().matchList(domainList, migrate.Member("rcpt.domain"), t)
		if err != nil {
			return nil, err
		}
		hops, err := c.convertRoute(rest)
		if err != nil {
			return nil, err
		}
		row := migrate.Mapping{}.With("name", d.Name)
		if i > 0 {
			row = migrate.Mapping{}.With("name", fmt.Sprintf("%s%d", d.Name, i+1))
		}
		row = row.WithCondition(migrate.And(cond, condition))
		for _, k := range base {
			if k.Name != "name" && k.Name != "if" {
				row = append(row, k)
			}
		}
		rows = append(rows, row.With("hosts", hops))
	}
	c.reportConverted(o, "routers[].hosts")
	return rows, nil
}

// plainRoute matches the values in a table of routes that convertHostExpression supports.
var plainRoute = lazyregexp.New(`^"?[\w.-]+(::\d+)?(:[\w.-]+(::\d+)?)*"?(\s+(byname|bydns|no_randomize))*$`)

// convertRoute converts a host list that is followed by options to items of routers[].hosts.
func (c *conversion) convertRoute(text string) ([]string, error) {
	list := strings.TrimSpace(text)
	after := ""
	if quoted, ok := strings.CutPrefix(list, `"`); ok {
		list, after, _ = strings.Cut(quoted, `"`)
	} else if !strings.Contains(list, "${") && !strings.HasPrefix(list, "<") {
		list, after = cutHostList(list)
	}
	for option := range strings.FieldsSeq(after) {
		switch option {
		case "byname", "bydns", "no_randomize": // these need no setting
		case "randomize", "ipv4_only", "ipv4_prefer":
			c.addCaveat(migrate.Partial, "the option "+option+" is not converted")
		default:
			return nil, errors.New("the route cannot be converted because it names a transport")
		}
	}
	return c.convertHostList(list)
}

// cutField splits text at the first white space.
func cutField(text string) (field, rest string) {
	text = strings.TrimSpace(text)
	if i := strings.IndexAny(text, " \t"); i >= 0 {
		return text[:i], strings.TrimSpace(text[i:])
	}
	return text, ""
}

// cutHostList splits text into an unquoted host list and the options after it. The list may have white space
// around its colons.
func cutHostList(text string) (list, options string) {
	text = regexp.MustCompile(`\s*(:+)\s*`).ReplaceAllString(text, "$1")
	return cutField(text)
}

// convertHostExpression wraps an expression that yields an Exim host list, such as "a.example::26 : 10.0.0.7",
// so that it yields the syntax of routers[].hosts. Names are bracketed, because they are hosts and not MX
// domains. A literal is returned unchanged.
func convertHostExpression(e migrate.Expression) migrate.Expression {
	if text, ok := e.Constant(); ok {
		return migrate.Text(text)
	}
	e = e.Call("replaceMatches", migrate.Text(`"|\s+(byname|bydns|bymx|no_randomize|randomize).*$`), migrate.Text(""))
	return e.Call("replaceMatches", migrate.Text(`([^:]):([^:]|$)`), migrate.Text("$1 $2")).Call("replace", migrate.Text("::"), migrate.Text(":")).
		Call("replaceMatches", migrate.Text(`(^|\s)([^\s:]+)`), migrate.Text("$1[$2]"))
}

// byMX matches the /MX suffix of a name that is resolved through MX records.
var byMX = lazyregexp.New(`(?i)/mx(:\d+)?$`)

// convertHostList converts an Exim host list, in which ports follow a double colon, to items of
// routers[].hosts.
func (c *conversion) convertHostList(list string) ([]string, error) {
	t, err := parseExpansion(list)
	if err != nil {
		return nil, err
	}
	all, _ := splitItems(c.defaultScope().inlineEnvironment(t))
	var hops []string
	for _, m := range all {
		e, err := c.defaultScope().compile(m)
		if err != nil {
			return nil, err
		}
		switch text, isConstant := e.Constant(); {
		case isConstant && text == "+":
			c.addCaveat(migrate.Partial, "the hosts are tried in order")
		case isConstant:
			hops = append(hops, byMX.ReplaceAllString(text, "$1/mx"))
		case strings.Contains(e.Text, "env."):
			hops = append(hops, e.Template())
		default:
			hops = append(hops, convertHostExpression(e).Template())
		}
	}
	return hops, nil
}

// undoubleColons reverses the doubling of colons that an Exim host list requires.
func undoubleColons(e migrate.Expression) migrate.Expression {
	if text, ok := e.Constant(); ok {
		return migrate.Text(strings.ReplaceAll(text, "::", ":"))
	}
	if bare, ok := strings.CutSuffix(e.Text, `.replace(":", "::")`); ok {
		return migrate.Member(bare)
	}
	return e
}
