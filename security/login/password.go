package login

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"quorumta/internal/tlsutil"
	"quorumta/mail"
)

// Passwords is a backend that checks password hashes stored in lookup tables.
type Passwords struct {
	o PasswordsOptions
	// decoy is a recently used hash. It is computed for unknown logins so that they take as long as known
	// ones.
	decoy atomic.Pointer[PasswordHash]
}

var _ fingerprinter = (*Passwords)(nil)

// PasswordsOptions configures a Passwords backend. All fields are required.
type PasswordsOptions struct {
	// Name distinguishes backends that share a Cache cache.
	Name string
	// Find returns the stored hash for a login, or "" if there is none.
	Find func(ctx context.Context, login string) (string, error)
	// AllowPlaintext allows plaintext passwords in the table.
	AllowPlaintext bool
	// Limiter limits concurrent hashing across all backends.
	Limiter *HashLimiter
	// Cache is the shared cache of successful checks.
	Cache *SuccessCache
}

// defaultDecoyHash is the decoy until a known login shows how expensive the stored hashes are. It belongs to
// no user.
const defaultDecoyHash = "$6$0000000000000000$LPuVGbNmyMAGiDADxd9AF9GMx4FyGhcCanmhQDP6RCDBd/dSx3t6C1END59zMEqc.1s5FOoPYIQmWGgL.vLO./"

// NewPasswords returns a backend that checks stored hashes.
func NewPasswords(o PasswordsOptions) *Passwords {
	p := &Passwords{o: o}
	if s, err := ParseHash(defaultDecoyHash, false); err == nil {
		p.decoy.Store(&s)
	}
	return p
}

// Close implements Backend.
func (p *Passwords) Close() error { return nil }

// Check implements Backend. An unknown login takes as long as a wrong password, so that timing does not reveal
// which logins exist.
func (p *Passwords) Check(ctx context.Context, a Attempt) (Result, error) {
	a.Login = mail.CleanLogin(a.Login) // Find evaluates an expression, in which client.login is normalized
	text, err := p.o.Find(ctx, a.Login)
	if err != nil {
		return Result{}, fmt.Errorf("cannot look up the password: %w", err)
	}
	stored, parseErr := ParseHash(text, p.o.AllowPlaintext)
	if _, refused := errors.AsType[*tlsutil.FIPSError](parseErr); refused { // the password may be right
		return Result{}, fmt.Errorf("cannot verify the password: %w", parseErr)
	}
	if parseErr != nil {
		decoy := p.decoy.Load()
		if err := p.o.Limiter.Do(ctx, decoy.MemoryBytes(), func() { decoy.Matches(a.Password) }); err != nil {
			return Result{}, err
		}
		return Result{Reason: parseErr.Error()}, nil
	}
	key := p.o.Cache.key(p.o.Name, a.Login, a.Password, text)
	if p.o.Cache.has(key) {
		return p.acceptAccount(ctx, a.Login, text)
	}
	p.decoy.Store(&stored)
	matches := false
	// Another connection of the same client may log in while this one waits.
	verify := func() { matches = p.o.Cache.has(key) || stored.Matches(a.Password) }
	if err := p.o.Limiter.Do(ctx, stored.MemoryBytes(), verify); err != nil {
		return Result{}, err
	}
	if !matches {
		return Result{Reason: "wrong password"}, nil
	}
	p.o.Cache.add(key)
	return p.acceptAccount(ctx, a.Login, text)
}

// Fingerprint implements fingerprinter with a digest of the stored entry, or a fixed value if the account is
// disabled.
func (p *Passwords) Fingerprint(ctx context.Context, login string) (string, error) {
	text, err := p.o.Find(ctx, login)
	if err != nil || text == "" {
		return "", err
	}
	if err := checkAccountStatus(text, time.Now()); err != nil {
		return disabledFingerprint, nil
	}
	sum := sha256.Sum256([]byte(text))
	return string(sum[:12]), nil
}

// acceptAccount completes a check whose password matched the stored entry text. It rejects disabled accounts
// and resolves the account name.
func (p *Passwords) acceptAccount(ctx context.Context, login, text string) (Result, error) {
	if err := checkAccountStatus(text, time.Now()); err != nil {
		return Result{Reason: err.Error()}, nil
	}
	x, err := resolveAccount(login, func(name string) (bool, error) {
		other, err := p.o.Find(ctx, name)
		return other == text, err
	})
	if err != nil {
		return Result{}, fmt.Errorf("cannot check whether other forms of the login name refer to the same account: %w", err)
	}
	return x, nil
}
