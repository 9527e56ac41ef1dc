package login

import (
	"context"
	"crypto/sha256"
	"fmt"
	"sync/atomic"
	"time"

	"quorumta/internal/security/login/hash"
	"quorumta/mail"
)

// Passwords is a backend that checks password hashes stored in lookup tables.
type Passwords struct {
	o Stored
	// decoy is a recently used hash. It is computed for unknown logins so that they take as long as known
	// ones.
	decoy atomic.Pointer[hash.Stored]
}

// Stored configures a Passwords backend. All fields are required.
type Stored struct {
	// Name distinguishes backends that share a Recent cache.
	Name string
	// Find returns the stored hash for a login, or "" if there is none.
	Find func(ctx context.Context, login string) (string, error)
	// Plain allows plaintext passwords in the table.
	Plain bool
	// Work limits concurrent hashing across all backends.
	Work *Work
	// Recent is the shared cache of successful checks.
	Recent *Recent
}

// defaultDecoyHash is the decoy until a known login shows how expensive the stored hashes are. It belongs to
// no user.
const defaultDecoyHash = "$6$0000000000000000$LPuVGbNmyMAGiDADxd9AF9GMx4FyGhcCanmhQDP6RCDBd/dSx3t6C1END59zMEqc.1s5FOoPYIQmWGgL.vLO./"

// NewPasswords returns a backend that checks stored hashes.
func NewPasswords(o Stored) *Passwords {
	p := &Passwords{o: o}
	if s, err := hash.Parse(defaultDecoyHash, false); err == nil {
		p.decoy.Store(&s)
	}
	return p
}

// Close implements BackEnd.
func (p *Passwords) Close() error { return nil }

// Check implements BackEnd. An unknown login takes as long as a wrong password, so that timing does not reveal
// which logins exist.
func (p *Passwords) Check(ctx context.Context, a Attempt) (Answer, error) {
	a.Login = mail.CleanLogin(a.Login) // Find evaluates an expression, in which client.login is normalized
	text, err := p.o.Find(ctx, a.Login)
	if err != nil {
		return Answer{}, fmt.Errorf("cannot look up the password: %w", err)
	}
	stored, unfit := hash.Parse(text, p.o.Plain)
	if unfit != nil {
		if err := p.o.Work.Do(ctx, func() { p.decoy.Load().Matches(a.Password) }); err != nil {
			return Answer{}, err
		}
		return Answer{Why: unfit.Error()}, nil
	}
	key := p.o.Recent.key(p.o.Name, a.Login, a.Password, text)
	if p.o.Recent.has(key) {
		return p.acceptAccount(ctx, a.Login, text)
	}
	p.decoy.Store(&stored)
	fits := false
	if err := p.o.Work.Do(ctx, func() { fits = stored.Matches(a.Password) }); err != nil {
		return Answer{}, err
	}
	if !fits {
		return Answer{Why: "wrong password"}, nil
	}
	p.o.Recent.add(key)
	return p.acceptAccount(ctx, a.Login, text)
}

// Fingerprint implements fingerprinter with a digest of the stored entry, or a fixed value if the account is
// disabled.
func (p *Passwords) Fingerprint(ctx context.Context, login string) (string, error) {
	text, err := p.o.Find(ctx, login)
	if err != nil || text == "" {
		return "", err
	}
	if err := hash.CheckAccountStatus(text, time.Now()); err != nil {
		return barredFingerprint, nil
	}
	sum := sha256.Sum256([]byte(text))
	return string(sum[:12]), nil
}

// acceptAccount completes a check whose password matched the stored entry text. It rejects disabled accounts
// and resolves the account name.
func (p *Passwords) acceptAccount(ctx context.Context, login, text string) (Answer, error) {
	if err := hash.CheckAccountStatus(text, time.Now()); err != nil {
		return Answer{Why: err.Error()}, nil
	}
	x, err := resolveAccount(login, func(name string) (bool, error) {
		other, err := p.o.Find(ctx, name)
		return other == text, err
	})
	if err != nil {
		return Answer{}, fmt.Errorf("cannot check whether other forms of the login name refer to the same account: %w", err)
	}
	return x, nil
}
