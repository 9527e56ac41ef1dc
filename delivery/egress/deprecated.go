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
func (s *Settings) Way(f *policy.Facts, id mail.MessageID, c Choice) (*Config, error) {
	return s.Evaluate(f, id, c)
}

// Before is the former name of CompareAddresses.
//
// Deprecated: Use [Config.CompareAddresses].
func (cfg *Config) Before(a, b netip.Addr) int { return cfg.CompareAddresses(a, b) }

// Reaches is the former name of CanReach.
//
// Deprecated: Use [Config.CanReach].
func (cfg *Config) Reaches(addr netip.Addr) bool { return cfg.CanReach(addr) }

// Way is the former name of Config.
//
// Deprecated: Use [Config].
type Way = Config

// Texts is the former name of LoginTemplates.
//
// Deprecated: Use [LoginTemplates].
type Texts = LoginTemplates
