package dmarc

import (
	"context"
	"errors"
	"slices"
	"strings"

	"quorumta/internal/dns"
)

// Identity is a domain that SPF or DKIM has looked at.
type Identity struct {
	// Domain is in ASCII and lower case.
	Domain string
	SPF    bool
	// Unknown: whether it is authentic could not be found out for now. Else it is.
	Unknown bool
}

// Result is whether a message is its author's.
type Result uint8

// The results, from the best.
const (
	Pass Result = 1
	// None: the domain does not say what it thinks of such mail.
	None Result = 2
	// Unknown: the DNS could not tell for now.
	Unknown Result = 3
	Fail    Result = 4
)

// Finding is what an author's domain says of a message.
type Finding struct {
	Result Result
	// Policy is what the domain wants done with what is not its own; "" where it says
	// nothing.
	Policy Policy
	// Reason says for people why the message does not pass.
	Reason string
}

// Check asks the DNS for what the author's domain says. Its questions are bounded by the number
// of identities, eight for each at most.
func Check(ctx context.Context, ask dns.Clients, author string, identities []Identity) Finding {
	t := &tree{ctx: ctx, ask: ask, known: map[string]node{}}
	author = strings.ToLower(strings.TrimSuffix(author, "."))
	r, policy, err := t.policy(author)
	switch {
	case err != nil:
		return Finding{Result: Unknown, Reason: dns.Reason(err)}
	case r == nil:
		return Finding{Result: None, Reason: author + " publishes no policy"}
	case r.broken:
		return Finding{Result: None, Reason: "the policy of " + author + " is invalid"}
	}
	f := Finding{Result: Fail, Policy: policy, Reason: "no aligned SPF or DKIM pass for " + author}
	for _, id := range identities {
		aligned, err := t.aligned(author, id, r)
		if err == nil && !aligned {
			continue
		}
		if err == nil && !id.Unknown {
			return Finding{Result: Pass, Policy: policy}
		}
		f.Result, f.Reason = Unknown, "temporary failure while checking "+id.Domain
	}
	return f
}

// tree is the names that were asked for records.
type tree struct {
	ctx   context.Context
	ask   dns.Clients
	known map[string]node
}

// node is a name, its record if it has one, and whether it may exist.
type node struct {
	name   string
	record *record
}

// at asks for the record of a name. Several records are none.
func (t *tree) at(name string) (node, error) {
	if n, ok := t.known[name]; ok {
		return n, nil
	}
	texts, err := t.ask.Texts(t.ctx, "_dmarc."+name)
	if err != nil && !errors.Is(err, dns.ErrNotFound) && !errors.Is(err, dns.ErrNoData) {
		return node{}, err
	}
	n := node{name: name}
	for _, text := range texts {
		r := parse(text)
		if r != nil && n.record != nil {
			n.record = nil
			break
		}
		if r != nil {
			n.record = r
		}
	}
	t.known[name] = n
	return n, nil
}

// mostLabels is how long names are that are walked up label by label (section 4.10).
const mostLabels = 8

// above is the next name to ask for; "" where there is none.
func above(name string) string {
	labels := strings.Split(name, ".")
	return strings.Join(labels[max(1, len(labels)-mostLabels+1):], ".")
}

// walk finds the records from a name up to the top, or to one that says whose the names below
// it are (section 4.10).
func (t *tree) walk(name string) ([]node, error) {
	var found []node
	for ; name != ""; name = above(name) {
		n, err := t.at(name)
		if err != nil {
			return nil, err
		}
		if n.record == nil {
			continue
		}
		found = append(found, n)
		if n.record.psd == "y" || n.record.psd == "n" {
			break
		}
	}
	return found, nil
}

// organisation is the domain that a name belongs to (section 4.10.2).
func organisation(name string, found []node) string {
	if len(found) == 0 {
		return name
	}
	last := found[len(found)-1]
	if last.record.psd != "y" || last.name == name {
		return last.name
	}
	below := strings.Split(strings.TrimSuffix(name, "."+last.name), ".")
	return below[len(below)-1] + "." + last.name
}

// policy finds the record that speaks for an author's domain, nil if there is none: its own,
// that of its organisation, or that of the registry above (section 4.10.1).
func (t *tree) policy(author string) (*record, Policy, error) {
	own, err := t.at(author)
	if err != nil {
		return nil, "", err
	}
	if own.record != nil {
		return own.record, own.record.policy(false, true), nil
	}
	found, err := t.walk(author)
	if err != nil || len(found) == 0 {
		return nil, "", err
	}
	r := found[len(found)-1].record
	org := organisation(author, found)
	if i := slices.IndexFunc(found, func(n node) bool { return n.name == org }); i >= 0 {
		r = found[i].record
	}
	exists := true
	if r.np != "" {
		if exists, err = t.exists(author); err != nil {
			return nil, "", err
		}
	}
	return r, r.policy(true, exists), nil
}

// exists reports whether there is a name, whatever it has (section 3.2.13).
func (t *tree) exists(name string) (bool, error) {
	_, err := t.ask.Addresses(t.ctx, name, false)
	switch {
	case errors.Is(err, dns.ErrNotFound):
		return false, nil
	case errors.Is(err, dns.ErrNoData):
		return true, nil
	}
	return true, err
}

// aligned reports whether an identity may speak for the author (section 4.10.2).
func (t *tree) aligned(author string, id Identity, r *record) (bool, error) {
	domain := strings.ToLower(strings.TrimSuffix(id.Domain, "."))
	switch {
	case domain == author:
		return true, nil
	case domain == "", id.SPF && r.strictSPF, !id.SPF && r.strictDKIM:
		return false, nil
	case !strings.HasSuffix(domain, author[strings.LastIndexByte(author, '.')+1:]):
		return false, nil // another top-level domain: nobody need be asked
	}
	found, err := t.walk(author)
	if err != nil {
		return false, err
	}
	org := organisation(author, found)
	if domain != org && !strings.HasSuffix(domain, "."+org) {
		return false, nil
	}
	if found, err = t.walk(domain); err != nil {
		return false, err
	}
	return organisation(domain, found) == org, nil
}
