// Package ldapdir asks directories by LDAP (RFC 4511).
package ldapdir

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/go-ldap/ldap/v3"

	"quorumta/internal/policy/lookup"
)

// Options are the settings of a Source.
type Options struct {
	// Servers are URLs, "ldap://host:port", "ldaps://host" or "ldapi://%2Frun%2Fldapi",
	// asked in order: one that does not answer holds up no question for long.
	Servers []string
	// StartTLS has a connection to an ldap server encrypted before it is used.
	StartTLS bool
	TLS      *tls.Config
	// CA is a file of roots that servers' certificates are checked against, in the
	// place of those of TLS. It is read anew when it has changed.
	CA string
	// BindDN and Password are who asks; "" for nobody.
	BindDN, Password string
	// Base and Scope (base, one or sub, which is "") say where is searched, Filter
	// for what: %s in it stands for the key, %u for the local-part and %d for the
	// domain, each escaped (RFC 4515, section 3).
	Base, Scope, Filter string
	// Attributes are those whose values are the answer; "dn" is an entry's name.
	Attributes []string
	// Whole: where a server finds nothing, and refers to another one for a part of the
	// branch, nobody can tell.
	Whole bool
	// Connections is the most at once to each server; 0 means 4.
	Connections int
}

// Source is a search in a directory; it implements lookup.Source.
type Source struct {
	o       Options
	roots   roots
	servers []*server
}

const (
	// allTime is for a question that has no deadline.
	allTime = 5 * time.Second
	// patience is how long a server has a question for itself before the next one
	// is asked as well.
	patience = time.Second
)

// Open prepares a source; a server is connected to when it is asked. An error
// says which setting cannot be used.
func Open(o Options) (*Source, error) {
	if o.Connections == 0 {
		o.Connections = 4
	}
	s := &Source{o: o, roots: roots{path: o.CA}}
	for _, url := range o.Servers {
		s.servers = append(s.servers, newServer(url, o.Connections))
	}
	if _, _, err := s.filter("x@x"); err != nil {
		return nil, err
	}
	_, err := s.roots.current()
	return s, err
}

// Close implements lookup.Source.
func (s *Source) Close() error {
	for _, server := range s.servers {
		server.drop()
	}
	return nil
}

// filter is the filter for a key; false where the key has no such part.
func (s *Source) filter(key string) (text string, ok bool, err error) {
	text, ok, err = expand(s.o.Filter, key, ldap.EscapeFilter)
	if err != nil || !ok {
		return "", false, wrap("filter "+s.o.Filter, err)
	}
	if _, err := ldap.CompileFilter(text); err != nil {
		return "", false, wrap("filter "+s.o.Filter, err)
	}
	return text, true, nil
}

func wrap(what string, err error) error {
	if err == nil {
		return nil
	}
	return fmt.Errorf("%s: %w", what, err)
}

// expand puts the key, or parts of it, into a text, escaped; false where the key has no
// such part.
func expand(text, key string, escape func(string) string) (out string, ok bool, err error) {
	var b strings.Builder
	for {
		before, after, found := strings.Cut(text, "%")
		b.WriteString(before)
		if !found {
			return b.String(), true, nil
		}
		name := map[byte]string{'s': "key", 'u': "local", 'd': "domain"}
		switch {
		case after != "" && after[0] == '%':
			b.WriteByte('%')
		case after != "" && name[after[0]] != "":
			part, ok := lookup.Part(key, name[after[0]])
			if !ok {
				return "", false, nil
			}
			b.WriteString(escape(part))
		default:
			return "", false, errors.New("% must be followed by s, u, d or another %")
		}
		text = after[1:]
	}
}

// said is what a server has answered.
type said struct {
	values []string
	err    error
}

// Lookup implements lookup.Source.
func (s *Source) Lookup(ctx context.Context, key string) ([]string, error) {
	filter, ok, err := s.filter(key)
	if err != nil || !ok {
		return nil, err
	}
	return s.inTurn(ctx, func(ctx context.Context, t turn) ([]string, error) { return t.question(ctx, s, filter) })
}

// question is put to one server after the other, until one has answered.
type question func(ctx context.Context, t turn) ([]string, error)

// inTurn asks the servers. One that fails is followed by the next one at once, and a
// silent one after a while, though it may still answer first.
func (s *Source) inTurn(ctx context.Context, q question) ([]string, error) {
	if _, bounded := ctx.Deadline(); !bounded {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, allTime)
		defer cancel()
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel() // whoever is late need not answer
	turns := s.turns(time.Now())
	answers := make(chan said, len(turns))
	var errs []error
	for next, running := 0, 0; ; {
		if next < len(turns) {
			go turns[next].search(ctx, q, answers)
			next, running = next+1, running+1
		}
		late := time.NewTimer(share(ctx, len(turns)-next))
		select {
		case a := <-answers:
			late.Stop()
			if running--; a.err == nil || lookup.IsRefused(a.err) {
				return a.values, a.err
			}
			errs = append(errs, a.err)
			if next == len(turns) && running == 0 {
				return nil, errors.Join(errs...)
			}
		case <-late.C:
			turns[next-1].late()
		case <-ctx.Done():
			late.Stop()
			return nil, errors.Join(append(errs, fmt.Errorf("timed out waiting for a response: %w", ctx.Err()))...)
		}
	}
}

// share is how long is waited for an answer until the next of so many turns.
func share(ctx context.Context, more int) time.Duration {
	deadline, _ := ctx.Deadline()
	left := time.Until(deadline)
	if more == 0 {
		return max(left, 0) + time.Second // ctx ends first
	}
	return min(patience, left/time.Duration(more+1))
}
