package egress

import (
	"net/netip"

	"quorumta/internal/policy"
	"quorumta/mail"
)

// Heloable is the former name of IsValidHelo.
//
// Deprecated: Use [IsValidHelo].
func Heloable(name string) bool { return IsValidHelo(name) }

// May is the former name of CheckSecurity.
//
// Deprecated: Use [Login.CheckSecurity].
func (l *Login) May(encrypted, verified bool) error { return l.CheckSecurity(encrypted, verified) }

// Way is the former name of Evaluate.
//
// Deprecated: Use [Settings.Evaluate].
func (s *Settings) Way(f *policy.Facts, id mail.MessageID, c Choice) (*Way, error) {
	return s.Evaluate(f, id, c)
}

// Before is the former name of CompareAddresses.
//
// Deprecated: Use [Way.CompareAddresses].
func (w *Way) Before(a, b netip.Addr) int { return w.CompareAddresses(a, b) }

// Reaches is the former name of CanReach.
//
// Deprecated: Use [Way.CanReach].
func (w *Way) Reaches(addr netip.Addr) bool { return w.CanReach(addr) }
