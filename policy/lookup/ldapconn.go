package lookup

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/go-ldap/ldap/v3"
)

const (
	// maxPageSize is the number of entries per page (RFC 2696) that is tried first. Active Directory allows 1,000.
	maxPageSize = 500
	// unpaged is the page size of a search without the paging control.
	unpaged = 0
	// maxLDAPValues limits the size of a result.
	maxLDAPValues = 100_000
)

// ldapConn is a connection to a server. The library waits forever for some responses, so the raw connection is
// closed when a query is canceled.
type ldapConn struct {
	*ldap.Conn
	raw net.Conn
	// pageSize is the page size of the last successful search.
	pageSize uint32
}

func (c *ldapConn) close() {
	_ = c.raw.Close()
	_ = c.Conn.Close()
}

// parseServerURL returns the scheme of an LDAP URL, and the network and address to dial.
func parseServerURL(server string) (scheme, network, address string, err error) {
	if rest, ok := strings.CutPrefix(server, "ldapi://"); ok {
		// The escaped socket path takes the place of the host. An unescaped path is accepted too.
		path := rest
		if !strings.HasPrefix(rest, "/") {
			path, _, _ = strings.Cut(rest, "/")
		}
		path, err = url.PathUnescape(path)
		if strings.Trim(path, "/") == "" {
			path = "/var/run/slapd/ldapi"
		}
		return "ldapi", "unix", path, err
	}
	u, err := url.Parse(server)
	if err != nil {
		return "", "", "", err
	}
	port := u.Port()
	if port == "" {
		port = map[string]string{"ldap": ldap.DefaultLdapPort, "ldaps": ldap.DefaultLdapsPort}[u.Scheme]
	}
	if port == "" {
		return "", "", "", fmt.Errorf("unknown LDAP URL scheme %q", u.Scheme)
	}
	return u.Scheme, "tcp", net.JoinHostPort(u.Hostname(), port), nil
}

// dial connects to a server and binds as bindDN with the configured password. If bindDN is "", it stays anonymous.
func (s *LDAPSource) dial(ctx context.Context, server, bindDN string) (*ldapConn, error) {
	scheme, network, at, err := parseServerURL(server)
	if err != nil {
		return nil, err
	}
	raw, err := new(net.Dialer).DialContext(ctx, network, at)
	if err != nil {
		return nil, err
	}
	defer context.AfterFunc(ctx, func() { _ = raw.Close() })()
	config, err := s.tlsConfig(at)
	if err != nil {
		_ = raw.Close()
		return nil, err
	}
	startTLS := s.o.StartTLS && scheme == "ldap"
	if config.RootCAs == nil && (scheme == "ldaps" || startTLS) {
		config.RootCAs = s.roots.system.Pool()
	}
	c := &ldapConn{raw: raw, pageSize: maxPageSize}
	if scheme == "ldaps" {
		secure := tls.Client(raw, config)
		if err := secure.HandshakeContext(ctx); err != nil {
			_ = raw.Close()
			return nil, err
		}
		c.Conn = ldap.NewConn(secure, true)
	} else {
		c.Conn = ldap.NewConn(raw, false)
	}
	c.Start()
	if err := s.startSession(ctx, c, config, startTLS, bindDN); err != nil {
		c.close()
		return nil, explainTimeout(ctx, err)
	}
	return c, nil
}

// tlsConfig returns the TLS configuration for the server at the given address, with the current CA
// certificates.
func (s *LDAPSource) tlsConfig(address string) (*tls.Config, error) {
	config := s.o.TLS.Clone()
	if config == nil {
		config = &tls.Config{}
	}
	if host, _, err := net.SplitHostPort(address); err == nil && config.ServerName == "" {
		config.ServerName = host
	}
	roots, err := s.roots.current()
	if roots != nil {
		config.RootCAs = roots
	}
	return config, err
}

// startSession runs STARTTLS if startTLS is set, and binds as bindDN unless that is "".
func (s *LDAPSource) startSession(ctx context.Context, c *ldapConn, config *tls.Config, startTLS bool, bindDN string) error {
	c.SetTimeout(timeLeft(ctx))
	if startTLS {
		if err := c.StartTLS(config); err != nil {
			return fmt.Errorf("STARTTLS failed: %w", err)
		}
	}
	if bindDN != "" {
		if err := c.Bind(bindDN, s.o.Password); err != nil {
			return fmt.Errorf("cannot bind as %s: %w", bindDN, err)
		}
	}
	return nil
}

// timeLeft returns the time until ctx's deadline, at least a millisecond.
func timeLeft(ctx context.Context) time.Duration {
	deadline, _ := ctx.Deadline()
	return max(time.Until(deadline), time.Millisecond)
}

// explainTimeout returns a timeout error if ctx has ended, which closes the connection, and otherwise err.
func explainTimeout(ctx context.Context, err error) error {
	if ctx.Err() != nil {
		return fmt.Errorf("timed out waiting for a response: %w", ctx.Err())
	}
	return err
}

var ldapScopes = map[string]int{
	"": ldap.ScopeWholeSubtree, "sub": ldap.ScopeWholeSubtree, "one": ldap.ScopeSingleLevel, "base": ldap.ScopeBaseObject,
}

// find runs a search and returns the values of the configured attributes.
func (c *ldapConn) find(ctx context.Context, o *LDAPOptions, filter string) ([]string, error) {
	defer context.AfterFunc(ctx, func() { _ = c.raw.Close() })()
	entries, err := c.searchEntries(ctx, o, filter)
	if err != nil {
		return nil, classifyLDAPError(ctx, err)
	}
	var values []string
	for _, entry := range entries {
		for _, name := range o.Attributes {
			if name == DNAttribute {
				values = append(values, entry.DN)
				continue
			}
			more, err := c.attributeValues(ctx, entry, name)
			if err != nil {
				return nil, classifyLDAPError(ctx, err)
			}
			if o.forDelivery && HasTypedAddresses(name) {
				more = deliveryAddresses(more)
			}
			values = append(values, more...)
			if len(values) > maxLDAPValues {
				return nil, MarkQueryError(fmt.Errorf("the LDAP search returned more than %d values", maxLDAPValues))
			}
		}
	}
	return values, nil
}

// classifyLDAPError wraps error responses from a working directory with MarkQueryError. No result code means "not
// found", because an empty search succeeds. A missing base (the server is still loading, or holds other
// subtrees), a busy server and a referral count as failures, so that the next server is tried.
func classifyLDAPError(ctx context.Context, err error) error {
	ldapErr, ok := errors.AsType[*ldap.Error](err)
	if !ok || ldapErr.ResultCode >= ldap.ErrorNetwork {
		return explainTimeout(ctx, err)
	}
	switch ldapErr.ResultCode {
	case ldap.LDAPResultNoSuchObject:
		return fmt.Errorf("the search base does not exist on the server: %w", err)
	case ldap.LDAPResultUnavailable, ldap.LDAPResultBusy, ldap.LDAPResultReferral:
		return err
	case ldap.LDAPResultSizeLimitExceeded:
		return MarkQueryError(fmt.Errorf("the LDAP server truncated the result (%w); raise its size limit (in OpenLDAP, size.prtotal in the \"limits\" directive)", err))
	}
	return MarkQueryError(err)
}

// searchEntries returns all entries that match filter. If the server refuses the page size, as OpenLDAP does instead
// of reducing it, the search is repeated without paging, and if that result is truncated, with smaller pages.
func (c *ldapConn) searchEntries(ctx context.Context, o *LDAPOptions, filter string) ([]*ldap.Entry, error) {
	if c.pageSize != unpaged {
		entries, err := c.searchPages(ctx, o, filter, c.pageSize)
		if !mayRefusePaging(err) {
			return entries, err
		}
	}
	entries, unpagedErr := c.searchPages(ctx, o, filter, unpaged)
	if unpagedErr == nil {
		c.pageSize = unpaged
	}
	if !ldap.IsErrorAnyOf(unpagedErr, ldap.LDAPResultSizeLimitExceeded, ldap.LDAPResultAdminLimitExceeded) {
		return entries, unpagedErr
	}
	for size := uint32(maxPageSize); size > 0; size /= 2 {
		entries, err := c.searchPages(ctx, o, filter, size)
		if err == nil {
			c.pageSize = size
		}
		if !mayRefusePaging(err) {
			return entries, err
		}
	}
	return nil, unpagedErr
}

// mayRefusePaging reports whether err has a result code with which servers reject the paging control or its size.
func mayRefusePaging(err error) bool {
	return ldap.IsErrorAnyOf(err, ldap.LDAPResultAdminLimitExceeded, ldap.LDAPResultUnavailableCriticalExtension,
		ldap.LDAPResultUnwillingToPerform, ldap.LDAPResultInsufficientAccessRights, ldap.LDAPResultProtocolError)
}

// searchPages returns all entries that match filter, fetching size entries at a time. It never returns a partial
// result.
func (c *ldapConn) searchPages(ctx context.Context, o *LDAPOptions, filter string, size uint32) ([]*ldap.Entry, error) {
	page := ldap.NewControlPaging(size)
	var controls []ldap.Control
	if size != unpaged {
		controls = append(controls, page)
	}
	var all []*ldap.Entry
	referral := ""
	for {
		timeout := timeLeft(ctx)
		c.SetTimeout(timeout)
		found, err := c.Search(ldap.NewSearchRequest(
			o.Base, ldapScopes[o.Scope], ldap.NeverDerefAliases, 0, int(timeout/time.Second)+1, false, filter, o.Attributes, controls,
		))
		if err != nil {
			return nil, err
		}
		all = append(all, found.Entries...)
		if len(all) > maxLDAPValues {
			return nil, MarkQueryError(fmt.Errorf("the LDAP search returned more than %d entries", maxLDAPValues))
		}
		referral = cmp.Or(referral, firstUserReferral(found.Referrals))
		next, ok := ldap.FindControl(found.Controls, ldap.ControlTypePaging).(*ldap.ControlPaging)
		switch {
		case ok && len(next.Cookie) > 0 && size == unpaged:
			return nil, errors.New("the LDAP server returned only one page of a search without paging")
		case ok && len(next.Cookie) > 0:
			page.SetCookie(next.Cookie)
		case len(all) == 0 && referral != "" && o.FailOnReferral:
			return nil, MarkQueryError(fmt.Errorf("no entry found, but the server refers part of the search to %s; set ignore_referrals, or query a server that holds the whole tree, such as Active Directory's global catalog on port 3268", referral))
		default:
			return all, nil
		}
	}
}

// firstUserReferral returns the first referral to a subtree that may contain users, or "". It skips Active
// Directory's configuration, schema and DNS partitions.
func firstUserReferral(referrals []string) string {
	for _, r := range referrals {
		u, err := url.Parse(r)
		if err != nil {
			return r
		}
		first, _, _ := strings.Cut(strings.ToLower(strings.TrimPrefix(u.Path, "/")), ",")
		if !slices.Contains([]string{"dc=forestdnszones", "dc=domaindnszones", "cn=configuration", "cn=schema"}, first) {
			return r
		}
	}
	return ""
}

// attributeValues returns the non-empty values of an attribute. Active Directory returns 1,500 at a time, as
// "name;range=0-1499", so further ranges are fetched as needed.
func (c *ldapConn) attributeValues(ctx context.Context, entry *ldap.Entry, name string) ([]string, error) {
	var values []string
	for from := 0; ; {
		next := 0
		for _, a := range entry.Attributes {
			rangeStart, nextRangeStart, ok := matchAttribute(a.Name, name)
			if !ok || rangeStart != from {
				continue
			}
			for _, v := range a.Values {
				if v != "" {
					values = append(values, v)
				}
			}
			next = max(next, nextRangeStart)
		}
		if next <= from || len(values) > maxLDAPValues {
			return values, nil
		}
		from = next
		c.SetTimeout(timeLeft(ctx))
		found, err := c.Search(ldap.NewSearchRequest(entry.DN, ldap.ScopeBaseObject, ldap.NeverDerefAliases, 0, 0, false,
			"(objectClass=*)", []string{name + ";range=" + strconv.Itoa(from) + "-*"}, nil))
		if err != nil {
			return nil, err
		}
		if len(found.Entries) != 1 {
			return nil, fmt.Errorf("the LDAP entry %s was deleted while its values were being read", entry.DN)
		}
		entry = found.Entries[0]
	}
}

// matchAttribute reports whether name is the wanted attribute, possibly with additional options (RFC 4512,
// section 2.5). With a range option, rangeStart is the index of its first value, and nextRangeStart the start of the next
// range, or 0 if there is none.
func matchAttribute(name, wanted string) (rangeStart, nextRangeStart int, ok bool) {
	base, options, _ := strings.Cut(strings.ToLower(name), ";")
	want, needed, _ := strings.Cut(strings.ToLower(wanted), ";")
	if base != want {
		return 0, 0, false
	}
	options = ";" + options + ";"
	for option := range strings.SplitSeq(needed, ";") {
		if option != "" && !strings.Contains(options, ";"+option+";") {
			return 0, 0, false
		}
	}
	if _, text, found := strings.Cut(options, ";range="); found {
		text, _, _ = strings.Cut(text, ";")
		first, last, _ := strings.Cut(text, "-")
		rangeStart, _ = strconv.Atoi(first)
		if end, err := strconv.Atoi(last); err == nil {
			nextRangeStart = end + 1
		}
	}
	return rangeStart, nextRangeStart, true
}
