package lookup

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/go-ldap/ldap/v3"
)

// LDAPOptions configures a LDAPSource.
type LDAPOptions struct {
	// Servers lists URLs such as "ldap://host:port", "ldaps://host" or "ldapi://%2Frun%2Fldapi", which are
	// tried in order. An unresponsive server delays a query only briefly.
	Servers []string
	// StartTLS encrypts an ldap:// connection before it is used.
	StartTLS bool
	TLS      *tls.Config
	// CA is a file of root certificates that replace those in TLS. It is reloaded when it changes.
	CA string
	// BindDN and Password are the credentials for searches. "" means anonymous.
	BindDN, Password string
	// Base, Scope (base, one or the default sub) and Filter define the search. In Filter, %s is the key, %u
	// its local-part and %d its domain, each escaped (RFC 4515, section 3).
	Base, Scope, Filter string
	// Attributes lists the attributes whose values form the result. "dn" selects the entry's name.
	Attributes []string
	// FailOnReferral makes an empty result an error if the server refers part of the search to another server.
	FailOnReferral bool
	// Connections limits the concurrent connections per server. 0 means 4.
	Connections int

	// forDelivery is set by LDAPSource.ForDelivery.
	forDelivery bool
}

// LDAPSource is a search in a directory; it implements Source.
type LDAPSource struct {
	o       LDAPOptions
	roots   *rootCAs
	servers []*ldapServer
}

const (
	// defaultLDAPTimeout applies to a query without a deadline.
	defaultLDAPTimeout = 5 * time.Second
	// hedgeDelay is the longest wait for a server before the next one is queried as well.
	hedgeDelay = time.Second
)

// OpenLDAP validates the options and returns a LDAPSource, which connects on first use.
func OpenLDAP(o LDAPOptions) (*LDAPSource, error) {
	if o.Connections == 0 {
		o.Connections = 4
	}
	s := &LDAPSource{o: o, roots: &rootCAs{path: o.CA}}
	for _, url := range o.Servers {
		s.servers = append(s.servers, newLDAPServer(url, o.Connections))
	}
	if _, _, err := s.expandFilter("x@x"); err != nil {
		return nil, err
	}
	_, err := s.roots.current()
	return s, err
}

// WithAttributes returns a LDAPSource that returns other attributes. It shares the connections of s.
func (s *LDAPSource) WithAttributes(names ...string) *LDAPSource {
	other := *s
	other.o.Attributes = names
	return &other
}

// ForDelivery returns a LDAPSource whose results can be used as recipients: for an attribute with typed addresses, it
// returns one plain address per entry. It shares the connections of s.
func (s *LDAPSource) ForDelivery() *LDAPSource {
	other := *s
	other.o.forDelivery = true
	return &other
}

// Close implements Source.
func (s *LDAPSource) Close() error {
	for _, server := range s.servers {
		server.closeIdle()
	}
	return nil
}

// expandFilter returns the search filter for key. ok is false if the key lacks a required part.
func (s *LDAPSource) expandFilter(key string) (text string, ok bool, err error) {
	text, ok, err = expandPlaceholders(s.o.Filter, key, ldap.EscapeFilter)
	if err != nil || !ok {
		return "", false, wrapError("invalid LDAP filter "+s.o.Filter, err)
	}
	if _, err := ldap.CompileFilter(text); err != nil {
		return "", false, wrapError("invalid LDAP filter "+s.o.Filter, err)
	}
	return text, true, nil
}

// wrapError prefixes err with what. It returns nil for nil.
func wrapError(operation string, err error) error {
	if err == nil {
		return nil
	}
	return fmt.Errorf("%s: %w", operation, err)
}

// expandPlaceholders replaces %s, %u and %d in text with the escaped key or its parts. ok is false if the key lacks a
// required part.
func expandPlaceholders(text, key string, escape func(string) string) (out string, ok bool, err error) {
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
			part, ok := KeyPart(key, name[after[0]])
			if !ok {
				return "", false, nil
			}
			b.WriteString(escape(part))
		default:
			return "", false, errors.New("a % sign must be followed by s, u, d or another %")
		}
		text = after[1:]
	}
}

// searchResult is the outcome of one attempt.
type searchResult struct {
	values []string
	err    error
}

// Lookup implements Source.
func (s *LDAPSource) Lookup(ctx context.Context, key string) ([]string, error) {
	filter, ok, err := s.expandFilter(key)
	if err != nil || !ok {
		return nil, err
	}
	return s.runWithFailover(ctx, func(ctx context.Context, t ldapAttempt) ([]string, error) { return t.runSearch(ctx, s, filter) })
}

// ldapOperation is an LDAP request that can be attempted on any server.
type ldapOperation func(ctx context.Context, t ldapAttempt) ([]string, error)

// runWithFailover runs q on the servers until one responds. The next attempt starts at once after a failure,
// or after a delay if the server is silent, in which case that server may still respond first.
func (s *LDAPSource) runWithFailover(ctx context.Context, q ldapOperation) ([]string, error) {
	if _, bounded := ctx.Deadline(); !bounded {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, defaultLDAPTimeout)
		defer cancel()
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel() // abort the remaining attempts
	attempts := s.planAttempts(time.Now())
	results := make(chan searchResult, len(attempts))
	var errs []error
	for next, running := 0, 0; ; {
		if next < len(attempts) {
			go attempts[next].run(ctx, q, results)
			next++
			running++
		}
		hedge := time.NewTimer(attemptDelay(ctx, len(attempts)-next))
		select {
		case a := <-results:
			hedge.Stop()
			running--
			if a.err == nil || IsQueryError(a.err) {
				return a.values, a.err
			}
			errs = append(errs, a.err)
			if next == len(attempts) && running == 0 {
				return nil, errors.Join(errs...)
			}
		case <-hedge.C:
			attempts[next-1].markSlow()
		case <-ctx.Done():
			hedge.Stop()
			return nil, errors.Join(append(errs, fmt.Errorf("timed out waiting for a response: %w", ctx.Err()))...)
		}
	}
}

// attemptDelay returns how long to wait before the next attempt, given the number of attempts that remain.
func attemptDelay(ctx context.Context, remainingAttempts int) time.Duration {
	deadline, _ := ctx.Deadline()
	left := time.Until(deadline)
	if remainingAttempts == 0 {
		return max(left, 0) + time.Second // ctx ends first
	}
	return min(hedgeDelay, left/time.Duration(remainingAttempts+1))
}
