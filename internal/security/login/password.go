package login

import (
	"context"
	"crypto/sha256"
	"fmt"
	"sync/atomic"
	"time"

	"quorumta/internal/security/login/hash"
)

// Passwords is a back end with hashes that the operator's tables have.
type Passwords struct {
	o Stored
	// costs is what one of them costs: so long is spent on who is not there.
	costs atomic.Pointer[hash.Stored]
}

// Stored says where hashes are found. All fields are needed.
type Stored struct {
	// Name tells back ends apart that share a memory.
	Name string
	// Find finds what is stored for a login; "" where nothing is.
	Find func(ctx context.Context, login string) (string, error)
	// Plain lets clear text count.
	Plain bool
	// Work is shared by all who hash.
	Work *Work
	// Recent is shared, too.
	Recent *Recent
}

// usualHash is nobody's: what is worked on for unknown logins until a known one has shown
// how long the operator's hashes take.
const usualHash = "$6$0000000000000000$LPuVGbNmyMAGiDADxd9AF9GMx4FyGhcCanmhQDP6RCDBd/dSx3t6C1END59zMEqc.1s5FOoPYIQmWGgL.vLO./"

// NewPasswords makes the back end.
func NewPasswords(o Stored) *Passwords {
	p := &Passwords{o: o}
	if s, err := hash.Parse(usualHash, false); err == nil {
		p.costs.Store(&s)
	}
	return p
}

// Close implements BackEnd.
func (p *Passwords) Close() error { return nil }

// Check implements BackEnd. Who is not there costs as much time as a wrong password, so
// that nobody learns which logins there are.
func (p *Passwords) Check(ctx context.Context, a Attempt) (Answer, error) {
	text, err := p.o.Find(ctx, a.Login)
	if err != nil {
		return Answer{}, fmt.Errorf("cannot look up the password: %w", err)
	}
	stored, unfit := hash.Parse(text, p.o.Plain)
	if unfit != nil {
		if err := p.o.Work.Do(ctx, func() { p.costs.Load().Fits(a.Password) }); err != nil {
			return Answer{}, err
		}
		return Answer{Why: unfit.Error()}, nil
	}
	key := p.o.Recent.key(p.o.Name, a.Login, a.Password, text)
	if p.o.Recent.has(key) {
		return p.known(ctx, a.Login, text)
	}
	p.costs.Store(&stored)
	fits := false
	if err := p.o.Work.Do(ctx, func() { fits = stored.Fits(a.Password) }); err != nil {
		return Answer{}, err
	}
	if !fits {
		return Answer{Why: "wrong password"}, nil
	}
	p.o.Recent.add(key)
	return p.known(ctx, a.Login, text)
}

// Mark implements marker.
func (p *Passwords) Mark(ctx context.Context, login string) (string, error) {
	text, err := p.o.Find(ctx, login)
	if err != nil || text == "" {
		return "", err
	}
	if err := hash.Barred(text, time.Now()); err != nil {
		return "barred", nil
	}
	sum := sha256.Sum256([]byte(text))
	return string(sum[:12]), nil
}

// known is whose password it is, for which text is stored.
func (p *Passwords) known(ctx context.Context, login, text string) (Answer, error) {
	if err := hash.Barred(text, time.Now()); err != nil {
		return Answer{Why: err.Error()}, nil
	}
	x, err := account(login, func(name string) (bool, error) {
		other, err := p.o.Find(ctx, name)
		return other == text, err
	})
	if err != nil {
		return Answer{}, fmt.Errorf("cannot look up the account's other names: %w", err)
	}
	return x, nil
}
