package spf

import (
	"fmt"
	"net/netip"
	"regexp"
	"strconv"
	"strings"
)

// record is what a domain publishes.
type record struct {
	directives []directive
	// redirect and explanation are names; nil where there is none.
	redirect, explanation text
}

// directive is a mechanism and the result that it has where it matches.
type directive struct {
	result    Result
	mechanism string
	// domain is a name to ask for; nil is the record's own.
	domain text
	// net is that of ip4 and ip6.
	net netip.Prefix
	// four and six are how many bits of an address count.
	four, six int
	// source is how it is written.
	source string
}

const version = "v=spf1"

// isRecord reports whether a TXT record is one of SPF (RFC 7208, section 4.5).
func isRecord(s string) bool {
	return len(s) >= len(version) && strings.EqualFold(s[:len(version)], version) && (len(s) == len(version) || s[len(version)] == ' ')
}

// qualifiers are the results of mechanisms that match (section 4.6.2).
var qualifiers = map[byte]Result{'+': Pass, '-': Fail, '~': SoftFail, '?': Neutral}

// modifier is a name and a value (section 4.6.1).
var modifier = regexp.MustCompile(`^([A-Za-z][-0-9A-Za-z_.]*)=(.*)$`)

// parse reads a record; one with a mistake anywhere is none.
func parse(s string) (*record, error) {
	r := &record{}
	for term := range strings.SplitSeq(s[len(version):], " ") {
		if term == "" {
			continue
		}
		var err error
		if found := modifier.FindStringSubmatch(term); found != nil {
			err = r.modify(strings.ToLower(found[1]), found[2])
		} else {
			var d directive
			d, err = parseDirective(term)
			r.directives = append(r.directives, d)
		}
		if err != nil {
			return nil, fmt.Errorf("%q: %w", term, err)
		}
	}
	return r, nil
}

// modify takes a modifier; those that nobody knows are ignored (section 6).
func (r *record) modify(name, value string) error {
	into := map[string]*text{"redirect": &r.redirect, "exp": &r.explanation}[name]
	if into == nil {
		_, err := parseText(value, false)
		return err
	}
	if *into != nil {
		return fmt.Errorf("%s appears twice", name)
	}
	var err error
	*into, err = parseDomain(value)
	return err
}

// parseDirective reads a qualifier and a mechanism.
func parseDirective(term string) (directive, error) {
	d := directive{result: Pass, source: term, four: 32, six: 128}
	if result, ok := qualifiers[term[0]]; ok {
		d.result = result
		term = term[1:]
	}
	end := strings.IndexAny(term, ":/")
	if end < 0 {
		end = len(term)
	}
	d.mechanism = strings.ToLower(term[:end])
	rest := term[end:]
	var err error
	switch d.mechanism {
	case "all":
		if rest != "" {
			err = errSign
		}
	case "include", "exists":
		if err = d.own(rest); rest == "" {
			err = errDomain
		}
	case "a", "mx":
		if rest, err = d.lengths(rest); err == nil {
			err = d.own(rest)
		}
	case "ptr":
		err = d.own(rest)
	case "ip4", "ip6":
		d.net, err = parseNet(d.mechanism, strings.TrimPrefix(rest, ":"))
	default:
		err = fmt.Errorf("unknown mechanism %q", d.mechanism)
	}
	return d, err
}

// own reads the name of a mechanism that can do without.
func (d *directive) own(rest string) error {
	if rest == "" {
		return nil
	}
	name, ok := strings.CutPrefix(rest, ":")
	if !ok {
		return errSign
	}
	var err error
	d.domain, err = parseDomain(name)
	return err
}

// lengths are dual-cidr-length (section 5.6) at the end of a mechanism.
var lengths = regexp.MustCompile(`^(.*?)(?:/([0-9]+))?(?://([0-9]+))?$`)

// lengths takes the lengths of prefixes from the end of a mechanism.
func (d *directive) lengths(rest string) (string, error) {
	found := lengths.FindStringSubmatch(rest)
	if found == nil {
		return "", errSign
	}
	var err error
	if found[2] != "" {
		d.four, err = bits(found[2], 32)
	}
	if found[3] != "" && err == nil {
		d.six, err = bits(found[3], 128)
	}
	return found[1], err
}

// bits reads the length of a prefix, which has no zeros before it.
func bits(s string, most int) (int, error) {
	n, err := strconv.Atoi(s)
	if err != nil || n > most || s != strconv.Itoa(n) {
		return 0, fmt.Errorf("invalid prefix length %s", s)
	}
	return n, nil
}

// parseNet reads the address or network of ip4 or ip6.
func parseNet(mechanism, s string) (netip.Prefix, error) {
	address, length, cut := strings.Cut(s, "/")
	addr, err := netip.ParseAddr(address)
	if err != nil || addr.Is4() != (mechanism == "ip4") || addr.Zone() != "" {
		return netip.Prefix{}, fmt.Errorf("%q is not a valid %s address", address, mechanism)
	}
	n := addr.BitLen()
	if cut {
		if n, err = bits(length, n); err != nil {
			return netip.Prefix{}, err
		}
	}
	return addr.Prefix(n)
}
