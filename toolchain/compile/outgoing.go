package compile

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"strconv"
	"strings"
	"time"

	"quorumta/config"
	"quorumta/delivery/outgoing"
	"quorumta/dns"
	"quorumta/policy"
	"quorumta/security/dkim"
)

// NewSigningKeyCache returns a cache of private signing keys. It logs changed files that cannot be loaded.
func NewSigningKeyCache(log *slog.Logger) *outgoing.Keys {
	return dkim.NewKeyFileCache(dkim.ParseKey, time.Now, func(path string, err error) {
		log.Error("failed to reload signing key; still using the previous key", "file", path, "error", err)
	})
}

// Outgoing compiles the rewrites, return paths, DKIM and ARC rules for outbound mail. lookup fetches ARC
// public keys. Keys with constant names are loaded now, and their errors are strict.ConfigErrors.
func Outgoing(f *config.File, keys *outgoing.Keys, lookup dkim.TXTLookup) (*outgoing.Rules, error) {
	returns, err := ReturnPaths(f)
	if err != nil {
		return nil, err
	}
	rewrites, err := Rewrites(f)
	if err != nil {
		return nil, err
	}
	r := &outgoing.Rules{Rewrites: rewrites, ReturnPaths: returns}
	r.Edits, err = HeaderEdits(f)
	if err != nil {
		return nil, err
	}
	for i := range f.DKIM {
		d := &f.DKIM[i]
		condition := signingCondition(d)
		s := outgoing.Signer{
			Name: d.Name, Optional: d.Optional, Sign: d.Headers, Oversign: d.Oversign, Expire: time.Duration(d.Expire),
			Canon: dkim.CanonPair{Header: dkim.Relaxed, Body: dkim.Relaxed}, OwnAuthorsOnly: !TestsClient(f, condition),
		}
		if d.Staged {
			s.Staged = &outgoing.Publications{Lookup: publicLookup(f)}
		}
		if d.Canon != "" {
			s.Canon, _ = dkim.ParseCanonPair(d.Canon)
		}
		if s.Sign == nil {
			s.Sign = dkim.DefaultSign()
		}
		if s.Oversign == nil {
			s.Oversign = dkim.DefaultOversign()
		}
		texts := signerExpressions{condition, d.Domain, d.Selector, d.Identity, d.Key}
		if err := texts.compileInto(f, "dkim["+strconv.Itoa(i)+"]", &s, keys); err != nil {
			return nil, err
		}
		r.Signers = append(r.Signers, s)
	}
	for i := range f.ARC {
		a := &f.ARC[i]
		s := outgoing.Sealer{
			Name: a.Name, Optional: a.Optional, Sign: a.Headers,
			Canon:   dkim.CanonPair{Header: dkim.Relaxed, Body: dkim.Relaxed},
			Servers: append([]string{cmp.Or(a.Server, f.Hostname)}, a.Trust...), Lookup: lookup,
		}
		if s.Sign == nil { // a seal must survive the headers that the next relay adds
			s.Sign = append(append([]string{"DKIM-Signature"}, dkim.DefaultOversign()...), dkim.DefaultSign()...)
		}
		texts := signerExpressions{a.If, a.Domain, a.Selector, "", a.Key}
		if err := texts.compileInto(f, "arc["+strconv.Itoa(i)+"]", &s.Signer, keys); err != nil {
			return nil, err
		}
		r.Sealers = append(r.Sealers, s)
	}
	return r, nil
}

// signerExpressions holds the source text of a signer's expressions.
type signerExpressions struct{ condition, domain, selector, identity, key string }

// compileInto compiles the expressions into the fields of s, and gives s the key cache and the directory of its key
// files. If the key expression is a constant file name, it reads that key now, so that an unusable one is a
// configuration error. path is the key path of the rule, such as "dkim[0]".
func (e signerExpressions) compileInto(f *config.File, path string, s *outgoing.Signer, keys *outgoing.Keys) error {
	s.Keys = keys
	s.Directory = f.BaseDir(path + ".key")
	variableGroups := outgoing.SignerVariableGroups()
	// One error for the condition, and one for each of the four string expressions.
	var errs [5]error
	s.If, errs[0] = f.Env().Condition(e.condition, variableGroups...)
	for i, field := range []struct {
		expr string
		into **policy.Text
	}{{e.domain, &s.Domain}, {e.selector, &s.Selector}, {e.identity, &s.Identity}, {e.key, &s.Key}} {
		if field.expr != "" {
			*field.into, errs[i+1] = f.Env().Text(field.expr, variableGroups...)
		}
	}
	if err := errors.Join(errs[:]...); err != nil {
		return fmt.Errorf("%s (%s): %w", path, s.Name, err)
	}
	if keyFile, ok := stringConstant(e.key); ok {
		// An optional signer may lack its key file.
		if _, err := s.ReadKey(keyFile); err != nil && !(s.Optional && errors.Is(err, fs.ErrNotExist)) {
			return f.ErrorAt(path+".key", err.Error())
		}
	}
	return nil
}

// ARCKeyLookup adapts a resolver for ARC key lookups.
func ARCKeyLookup(r *dns.Resolver) dkim.TXTLookup {
	return func(ctx context.Context, name string) ([]string, error) {
		records, _, err := r.LookupTXT(ctx, name)
		if errors.Is(err, dns.ErrNotFound) || errors.Is(err, dns.ErrNoData) {
			err = fmt.Errorf("%s: %w", name, dkim.ErrNoRecord)
		}
		return records, err
	}
}

// publicLookup returns a lookup that bypasses the DNS cache, in which a missing record could stay for minutes.
func publicLookup(f *config.File) dkim.TXTLookup {
	return func(ctx context.Context, name string) ([]string, error) {
		r, err := PublicResolver(f)
		if err != nil {
			return nil, err
		}
		defer r.Close()
		return ARCKeyLookup(r)(ctx, name)
	}
}

// stringConstant returns the value of expr if it is a simple quoted string.
func stringConstant(expr string) (string, bool) {
	expr = strings.TrimSpace(expr)
	if len(expr) < 2 || expr[0] != expr[len(expr)-1] || (expr[0] != '"' && expr[0] != '\'') {
		return "", false
	}
	inside := expr[1 : len(expr)-1]
	return inside, !strings.ContainsAny(inside, `"'\`)
}
