package route

import (
	"context"
	"errors"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"quorumta/delivery/route/aliases"
	"quorumta/mail"
	"quorumta/policy"
	"quorumta/policy/taint"
)

// Redirect replaces a recipient with others, like aliases(5) and virtual(5).
type Redirect struct {
	// Files are searched in order for the address, then the local-part, then the catch-all "@domain". Each key
	// is tried first with and then without the router's prefix and suffix.
	Files []string
	// Lookups are queried in order with the same keys.
	Lookups []Lookup
	// TakesBareKeys is called if an entry without a domain has matched, and reports whether it applies to the
	// recipient. An error defers the mail. If it is nil, such entries apply to every domain.
	TakesBareKeys func(context.Context, *policy.Input) (bool, error)
	// Key, if set, is the only key that is looked up.
	Key *policy.Text
	// Data is a literal list of items, used instead of Files and Lookups.
	Data *policy.Text
	// Qualify is the domain for items without one. It defaults to the recipient's domain.
	Qualify string
	// Commands and Paths name the transports for "|command" and "/file" items. If empty, such items are not
	// allowed.
	Commands, Paths string
	// Rewrite, if set, rewrites an address from the expansion and returns the names of the rules that changed
	// it.
	Rewrite func(*policy.Input, mail.Address) (mail.Address, []string, error)
	// Unseen also delivers to the original recipient, for which routing continues.
	Unseen bool
}

// Lookup is a named external directory.
type Lookup struct {
	Name string
	// Table is called concurrently. Find returns the values of the first key that has any. An error is a
	// temporary failure.
	Table interface {
		Find(ctx context.Context, keys ...string) (values []string, key string, err error)
	}
}

// redirect looks up the recipient's alias entry and turns it into a decision.
func (w *walk) redirect(ctx context.Context, r *router, input *policy.Input) Decision {
	entry, err := w.findAliasEntry(ctx, r.Redirect, input)
	source := entry.source
	if err != nil {
		enhanced := "4.3.5"
		if strings.HasPrefix(source, lookupSourcePrefix) {
			enhanced = "4.4.3" // directory server failure: RFC 3463, section 3.5
		}
		return deferDecision(r.Name, enhanced, "router "+r.Name+": "+err.Error())
	}
	if entry.inapplicable {
		return declineDecision(r.Name, "no entry for this address; an entry without a domain applies only to our own domains, or to those that the router's if selects")
	}
	if !entry.found {
		return declineDecision(r.Name, "no entry for this address")
	}
	items, err := aliases.Parse(entry.list)
	if err == nil {
		items, err = w.files.Include(items)
	}
	if errors.Is(err, taint.ErrPath) {
		return failDecision(r.Name, 553, "5.1.3", "the address cannot be used in a file name")
	}
	if err != nil {
		return deferDecision(r.Name, "4.3.5", "router "+r.Name+", "+source+": "+err.Error())
	}
	if len(items) == 1 {
		switch text := items[0].Text; items[0].Kind {
		case aliases.Fail:
			return Decision{
				Kind: Fail, explicit: true, Router: r.Name, Reply: parseReply(text, mail.Reply{Code: 550, Enhanced: "5.1.1", Text: "no such address"}),
			}
		case aliases.Defer:
			return Decision{
				Kind: Defer, explicit: true, Router: r.Name,
				Reply: parseReply(text, mail.Reply{Code: 451, Enhanced: "4.3.0", Text: "delivery to this address is temporarily deferred"}),
			}
		case aliases.Unknown:
			return declineDecision(r.Name, source+": :unknown:")
		}
	}
	return w.expandItems(r, input, items, source)
}

// lookupSourcePrefix is the prefix of a source description for lookups. Files are described by their path.
const lookupSourcePrefix = "lookup "

// aliasEntry is an unparsed item list, with a description of its source and the key that has found it.
type aliasEntry struct {
	list, source, key string
	found             bool
	// inapplicable is set if only an entry without a domain has matched, and does not apply to the recipient.
	inapplicable bool
}

// findAliasEntry returns the recipient's entry. After an error, only its source is valid.
func (w *walk) findAliasEntry(ctx context.Context, r *Redirect, input *policy.Input) (aliasEntry, error) {
	if r.Data != nil {
		list, err := r.Data.EvalMarked(input)
		return aliasEntry{list: list, source: "data", found: strings.TrimSpace(list) != ""}, err
	}
	if r.Key != nil {
		key, err := r.Key.Eval(input)
		if err != nil || key == "" {
			return aliasEntry{}, err
		}
		return w.searchTables(ctx, r, []string{aliases.NormalizeKey(key)})
	}
	keys := lookupKeys(w.Input.Rcpt, input.Rcpt)
	e, err := w.searchTables(ctx, r, keys)
	// An entry without a domain applies only to some recipients. For the others, search again without such keys.
	if err != nil || !e.found || !isBareKey(e.key) || r.TakesBareKeys == nil {
		return e, err
	}
	applies, err := r.TakesBareKeys(ctx, input)
	if err != nil || applies {
		return e, err
	}
	e, err = w.searchTables(ctx, r, slices.DeleteFunc(keys, isBareKey))
	e.inapplicable = !e.found
	return e, err
}

// searchTables returns the entry of the first table that has one of the keys.
func (w *walk) searchTables(ctx context.Context, r *Redirect, keys []string) (aliasEntry, error) {
	for _, path := range r.Files {
		key, e, ok, err := w.files.Lookup(path, keys...)
		if err != nil || ok {
			return aliasEntry{list: e.Items, source: path + ":" + strconv.Itoa(e.Line), key: key, found: ok}, err
		}
	}
	for _, l := range r.Lookups {
		values, key, err := l.Table.Find(ctx, keys...)
		if err != nil || len(values) > 0 {
			return aliasEntry{list: strings.Join(values, ", "), source: lookupSourcePrefix + l.Name + ", " + key, key: key, found: true}, err
		}
	}
	return aliasEntry{}, nil
}

// isBareKey reports whether an alias key has no domain.
func isBareKey(key string) bool { return !strings.Contains(key, "@") }

// lookupKeys returns the alias keys for an address with and without its affixes, in lookup order.
func lookupKeys(whole, stripped mail.Address) []string {
	var keys []string
	for _, a := range []mail.Address{whole, stripped} {
		keys = append(keys, aliases.NormalizeKey(a.Local+"@"+a.Domain))
	}
	for _, a := range []mail.Address{whole, stripped} {
		if !strings.Contains(a.Local, "@") { // "boss@corp.example"@other.example is not boss@corp.example
			keys = append(keys, strings.ToLower(a.Local))
		}
	}
	return append(keys, aliases.NormalizeKey("@"+whole.Domain))
}

// expandItems converts alias items into a decision, normally of kind Expand.
func (w *walk) expandItems(r *router, f *policy.Input, items []aliases.Item, source string) Decision {
	d := Decision{Kind: Expand, Router: r.Name}
	dropped := false
	var rewriteRules []string
	for _, item := range items {
		switch item.Kind {
		case aliases.Address:
			a, rules, err := w.resolveAddress(r.Redirect, item)
			if err != nil {
				return deferDecision(r.Name, "4.3.5", "router "+r.Name+", "+source+": "+err.Error())
			}
			rewriteRules = append(rewriteRules, rules...)
			d.Children = append(d.Children, Child{Address: a})
		case aliases.Command:
			if r.Redirect.Commands == "" {
				return deferDecision(r.Name, "4.3.5", "router "+r.Name+", "+source+": commands are not allowed")
			}
			d.Children = append(d.Children, Child{Address: w.Input.Rcpt, Item: "|" + item.Text})
		case aliases.Blackhole:
			dropped = true
		case aliases.File:
			if item.Text == aliases.Null {
				dropped = true
				continue
			}
			if r.Redirect.Paths == "" {
				return deferDecision(r.Name, "4.3.5", "router "+r.Name+", "+source+": files are not allowed")
			}
			d.Children = append(d.Children, Child{Address: w.Input.Rcpt, Item: item.Text})
		default:
			return deferDecision(r.Name, "4.3.5", "router "+r.Name+", "+source+": :fail:, :defer: and :unknown: cannot be combined with other targets")
		}
	}
	d.Reply.Text = source
	if len(rewriteRules) > 0 {
		slices.Sort(rewriteRules)
		d.Reply.Text += ", rewritten by " + strings.Join(slices.Compact(rewriteRules), ", ")
	}
	switch {
	case len(d.Children) == 0 && (!dropped || r.Redirect.Unseen):
		return declineDecision(r.Name, source+" lists no recipients")
	case r.Redirect.Unseen:
		d.Children = append(d.Children, Child{Address: w.Input.Rcpt, Self: true})
	}
	return d
}

// resolveAddress qualifies and rewrites an address item, and returns the names of the rewrite rules applied.
func (w *walk) resolveAddress(r *Redirect, item aliases.Item) (mail.Address, []string, error) {
	a := r.qualify(item, w.Input.Rcpt)
	if r.Rewrite == nil || w.isRewritten(a) {
		return a, nil, nil
	}
	return r.Rewrite(w.Input, a)
}

// qualify fills in a missing local-part or domain of item from Qualify or the original recipient.
func (r *Redirect) qualify(item aliases.Item, original mail.Address) mail.Address {
	a := item.Address
	switch {
	case a.Local == "":
		a.Local = original.Local
	case a.Domain == "" && r.Qualify != "" && !item.UseRecipientDomain:
		a.Domain = r.Qualify
	case a.Domain == "":
		a.Domain = original.Domain
	}
	return a
}

// routeItem routes a command or file recipient through the transport named by the router that expanded it.
func (w *walk) routeItem() Decision {
	if len(w.Ancestors) > 0 {
		name := w.Ancestors[0].Router
		if w.Item == aliases.Null {
			w.addStep(name, Expand, w.Item)
			return Decision{Kind: Expand, Router: name}
		}
		if i, ok := w.index[name]; ok && w.routers[i].Redirect != nil {
			r := w.routers[i].Redirect
			command, isCommand := strings.CutPrefix(w.Item, "|")
			transport := r.Paths
			if isCommand {
				transport = r.Commands
			}
			if transport != "" {
				w.addStep(name, Deliver, w.Item)
				return Decision{Kind: Deliver, Router: name, Target: localTarget(transport), Handling: mail.Handling{Data: command}}
			}
		}
	}
	return deferDecision("", "4.3.5", "no router allows "+w.Item+" any longer; fix the configuration or remove the message")
}

// replyCodePattern matches the optional reply code and enhanced code at the start of a :fail: or :defer: text.
var replyCodePattern = regexp.MustCompile(`^(?:([45][0-9][0-9])[ -])?(?:([45]\.[0-9]{1,3}\.[0-9]{1,3}) )?`)

// parseReply builds a reply from the text of a :fail: or :defer: item. Missing parts, and codes of the wrong class,
// come from defaultReply.
func parseReply(text string, defaultReply mail.Reply) mail.Reply {
	m := replyCodePattern.FindStringSubmatch(text)
	reply := defaultReply
	class := strconv.Itoa(defaultReply.Code / 100)
	if m[1] != "" && m[1][:1] == class {
		reply.Code, _ = strconv.Atoi(m[1])
	}
	if m[2] != "" && m[2][:1] == class {
		reply.Enhanced = m[2]
	}
	if rest := strings.TrimSpace(text[len(m[0]):]); rest != "" {
		reply.Text = rest
	}
	return reply
}

// declineDecision returns a decision that leaves the recipient to the next router.
func declineDecision(router, reason string) Decision {
	return Decision{Kind: decline, Router: router, Reply: mail.Reply{Text: reason}}
}
