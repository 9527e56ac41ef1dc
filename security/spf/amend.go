package spf

import (
	"cmp"
	"context"
	"fmt"
	"net/netip"
	"regexp"
	"slices"
	"strings"

	"quorumta/dns"
)

// maxCopiedNetworks is the largest number of networks that replace one term to save its lookups.
const maxCopiedNetworks = 40

// IsRecord reports whether a TXT record is an SPF record, valid or not.
func IsRecord(text string) bool { return isRecord(text) }

// Amendment is the result of reviewing a domain's SPF records.
type Amendment struct {
	// Problems describes the faults that give some clients a permerror. They contain untrusted input.
	Problems []string
	// Record should replace all of the domain's SPF records. It is "" if no change is needed or possible.
	Record string
	// Cautions describes what the owner must know about Record.
	Cautions []string
	// Err is set if a lookup failed, so that Problems may be incomplete.
	Err error
}

// Amend reviews the SPF records of a domain, and returns one valid record that allows the addresses in add and
// every client that the records allow. The addresses come first and need no lookup, so that no other term can
// keep them from passing.
func Amend(ctx context.Context, resolver dns.ClientResolver, domain string, records []string, add []netip.Addr) Amendment {
	a := &amender{ctx: ctx, resolver: resolver, domain: domain}
	if len(records) > 1 {
		a.Problems = append(a.Problems, fmt.Sprintf("there are %d records instead of one", len(records)))
		a.changed = true
	}
	for _, text := range slices.Sorted(slices.Values(records)) {
		a.merge(text, len(records) > 1)
	}
	a.dropDeadTerms()
	a.fitLookupLimit()
	a.Err = a.err
	if !a.changed && len(add) == 0 {
		return a.Amendment
	}
	if a.dropped && a.all == "-all" {
		a.all = "~all"
		a.Cautions = append(a.Cautions, "It ends in ~all, so that the senders that an omitted term was meant for are not rejected.")
	} else if a.hadFail && a.all != "-all" {
		a.Cautions = append(a.Cautions, "It ends in "+a.all+" instead of -all, because one of the records does not end in -all. Use -all if it lists all your senders.")
	}
	terms := append([]string{version}, networkTerms("", hostPrefixes(add))...)
	for _, t := range a.terms {
		terms = append(terms, t.text...)
	}
	ignored := slices.DeleteFunc(a.ignored, func(t string) bool { return slices.Contains(terms, t) })
	if len(ignored) > 0 {
		a.Cautions = append(a.Cautions,
			fmt.Sprintf("Receivers ignore %q, which follows %s. Move it forward if those senders are yours.", strings.Join(ignored, " "), a.all))
	}
	a.Record = strings.Join(unique(slices.Concat(terms, strings.Fields(a.all), ignored, a.modifiers)), " ")
	return a.Amendment
}

// amender builds an Amendment.
type amender struct {
	Amendment
	costWalker
	domain string
	// terms are the directives before all, which may be "".
	terms     []term
	all       string
	modifiers []string
	// ignored are the directives after all. They stay there, since moving them would authorize more senders.
	ignored []string
	// redirect is the cost of a redirect= modifier that takes effect.
	redirect cost
	// changed is set if the records need a repair, and dropped if that has removed a term.
	changed, dropped bool
	// hadFail is set if a record ends in -all.
	hadFail bool
}

// term is a directive with its cost, and the text that stands for it in the new record.
type term struct {
	directive
	cost
	text []string
}

// merge adds the terms of a record. If there are several records, a redirect becomes an include, and the mildest
// "all" applies.
func (a *amender) merge(text string, several bool) {
	r, err := parseRecord(text)
	if err != nil {
		a.Problems = append(a.Problems, "the syntax is invalid at "+err.Error())
		a.changed = true
		text = a.correctSyntax(text)
		r, _ = parseRecord(text) // correctSyntax keeps only valid terms
	}
	all := ""
	for _, d := range r.directives {
		switch {
		case d.mechanism == "all":
			all = cmp.Or(all, strings.ToLower(d.source))
		case all != "":
			a.ignored = append(a.ignored, d.source)
		default:
			a.addTerm(d)
		}
	}
	for _, field := range strings.Fields(text)[1:] {
		name, target, _ := strings.Cut(field, "=")
		isRedirect := strings.EqualFold(name, "redirect")
		include, _ := parseDirective("include:" + target)
		if !modifierPattern.MatchString(field) {
			continue
		}
		switch {
		case isRedirect && all != "": // section 6.1
			a.Cautions = append(a.Cautions, fmt.Sprintf("The term %q has no effect in a record with %s.", field, all))
		case isRedirect && several:
			a.addTerm(include)
			all = "~all"
		case isRedirect:
			a.modifiers = append(a.modifiers, field)
			a.redirect = a.termCost(include, a.domain)
		case !slices.ContainsFunc(a.modifiers, func(m string) bool { return strings.HasPrefix(strings.ToLower(m), strings.ToLower(name)+"=") }):
			a.modifiers = append(a.modifiers, field)
		}
	}
	a.hadFail = a.hadFail || all == "-all"
	if several {
		all = cmp.Or(all, "?all")
	}
	if mildness := []string{"", "-all", "~all", "?all", "+all", "all"}; slices.Index(mildness, all) > slices.Index(mildness, a.all) {
		a.all = all
	}
}

// addTerm appends a directive unless it is already there.
func (a *amender) addTerm(d directive) {
	if slices.ContainsFunc(a.terms, func(t term) bool { return strings.EqualFold(t.source, d.source) }) {
		return
	}
	a.terms = append(a.terms, term{d, a.termCost(d, a.domain), []string{d.source}})
}

// spaceAfterColon matches a mechanism that is separated from its value.
var spaceAfterColon = regexp.MustCompile(`(?i)\b((?:ipv?[46]|include|exists):) +`)

// correctSyntax returns a valid record. It corrects the typing errors that have only one meaning, and omits other
// invalid terms.
func (a *amender) correctSyntax(text string) string {
	valid := version
	text = spaceAfterColon.ReplaceAllString(text[len(version):], "$1")
	if !strings.Contains(text, "%") {
		text = strings.ReplaceAll(text, ",", " ") // only a macro can contain a comma
	}
	for field := range strings.FieldsSeq(text) {
		trimmed := strings.Trim(field, `,;"`)
		_, value, _ := strings.Cut(trimmed, ":")
		candidates := []string{field, trimmed, "ip4:" + trimmed, "ip6:" + trimmed}
		if strings.HasPrefix(strings.ToLower(trimmed), "ip") {
			candidates = append(candidates, "ip4:"+value, "ip6:"+value)
		}
		i := slices.IndexFunc(candidates, func(c string) bool { _, err := parseRecord(valid + " " + c); return err == nil })
		if i < 0 {
			a.omit(field, "is invalid")
			continue
		}
		valid += " " + candidates[i]
	}
	return valid
}

// omit records that the new record lacks a term.
func (a *amender) omit(source, reason string) {
	a.changed = true
	a.dropped = true
	a.Cautions = append(a.Cautions, fmt.Sprintf("It omits %q, which %s.", source, reason))
}

// dropDeadTerms removes the terms that allow nobody and cause a permerror, and reports the faults of other
// domains' records.
func (a *amender) dropDeadTerms() {
	voids := a.redirect.voids
	for _, t := range a.terms {
		voids += t.voids
	}
	if voids > maxVoidLookups {
		a.Problems = append(a.Problems, fmt.Sprintf("%d lookups find nothing, but only %d may", voids, maxVoidLookups))
	}
	if a.redirect.fault != "" {
		a.Problems = append(a.Problems, a.redirect.fault)
	}
	a.terms = slices.DeleteFunc(a.terms, func(t term) bool {
		if t.fault != "" {
			a.Problems = append(a.Problems, t.fault)
		}
		dead := t.missing || (voids > maxVoidLookups && t.voids > 0 && t.mechanism != "include")
		if dead {
			a.omit(t.source, "allows nobody")
		}
		return dead
	})
}

// fitLookupLimit replaces terms by the networks that they stand for, if that brings the record within the limit.
// It starts with a and mx, because the networks of an include can change without the owner's knowledge.
func (a *amender) fitLookupLimit() {
	lookups := a.redirect.lookups
	avoidable := 0
	canCopy := func(t *term) bool { return t.lookups > 0 && !t.opaque && len(t.networks) <= maxCopiedNetworks }
	for i := range a.terms {
		lookups += a.terms[i].lookups
		if canCopy(&a.terms[i]) {
			avoidable += a.terms[i].lookups
		}
	}
	if lookups <= maxLookupTerms {
		return
	}
	a.Problems = append(a.Problems, fmt.Sprintf("it needs %d DNS lookups, but the limit is %d", lookups, maxLookupTerms))
	if lookups-avoidable > maxLookupTerms {
		a.Cautions = append(a.Cautions, "To get within the lookup limit, remove the includes of services that you no longer use.")
		return
	}
	var copied []string
	for _, includes := range []bool{false, true} {
		for i := len(a.terms) - 1; i >= 0 && lookups > maxLookupTerms; i-- {
			if t := &a.terms[i]; canCopy(t) && (t.mechanism == "include") == includes {
				qualifier := ""
				if t.result != Pass {
					qualifier = t.source[:1]
				}
				t.text = networkTerms(qualifier, t.networks)
				lookups -= t.lookups
				copied = append(copied, t.source)
			}
		}
	}
	a.changed = true
	a.Cautions = append(a.Cautions, "To save lookups, it lists the current addresses of "+strings.Join(copied, ", ")+
		", and must be updated when they change. If you can, remove an unused include instead.")
}

// hostPrefixes returns a prefix for each address.
func hostPrefixes(addrs []netip.Addr) (all []netip.Prefix) {
	for _, addr := range addrs {
		all = append(all, netip.PrefixFrom(addr, addr.BitLen()))
	}
	return all
}

// networkTerms returns ip4 and ip6 terms for exactly the given networks. It joins adjacent ones, to keep the
// record short.
func networkTerms(qualifier string, networks []netip.Prefix) (terms []string) {
	var joined []netip.Prefix
	for _, p := range slices.SortedFunc(slices.Values(networks), func(a, b netip.Prefix) int { return cmp.Or(a.Addr().Compare(b.Addr()), a.Bits()-b.Bits()) }) {
		if len(joined) > 0 && joined[len(joined)-1].Contains(p.Addr()) {
			continue
		}
		for len(joined) > 0 {
			last := joined[len(joined)-1]
			parent, err := last.Addr().Prefix(last.Bits() - 1)
			if err != nil || last.Bits() != p.Bits() || !parent.Contains(p.Addr()) {
				break
			}
			p = parent
			joined = joined[:len(joined)-1]
		}
		joined = append(joined, p)
	}
	for _, p := range joined {
		mechanism := "ip6:"
		network := p.String()
		if p.Addr().Is4() {
			mechanism = "ip4:"
		}
		if p.IsSingleIP() {
			network = p.Addr().String()
		}
		terms = append(terms, qualifier+mechanism+network)
	}
	return terms
}

// unique returns the terms without repetitions, in order.
func unique(terms []string) []string {
	seen := map[string]bool{}
	return slices.DeleteFunc(terms, func(t string) bool {
		repeated := seen[t]
		seen[t] = true
		return repeated
	})
}
