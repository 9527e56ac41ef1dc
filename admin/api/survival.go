package api

import (
	"fmt"
	"slices"
	"time"
)

// SurviveAdvice tells an operator how to keep mail flowing without a quorum.
const SurviveAdvice = "To keep mail flowing until the quorum returns, run quorumta cluster survive --for 3d on a remaining node."

// SurviveRequest starts survival mode on the node that receives it, or changes its end. With End, it ends the mode.
type SurviveRequest struct {
	LifeSeconds int64  `json:"life_seconds,omitempty"`
	End         bool   `json:"end,omitempty"`
	By          string `json:"by,omitempty"`
	Reason      string `json:"why,omitempty"`
}

// SurviveResponse describes the node after a SurviveRequest.
type SurviveResponse struct {
	Node string `json:"node"`
	// Changed is false if the request was to end survival mode, and the node was not in it.
	Changed bool `json:"changed"`
	// Survival is nil unless the node is in survival mode.
	Survival *Survival `json:"survival,omitempty"`
	// FallbackMessages counts the messages in the node's fallback queue.
	FallbackMessages int `json:"fallback_messages"`
	// HeldAddresses lists the floating addresses that the node holds.
	HeldAddresses []string `json:"held_addresses,omitempty"`
	// Warnings say why mail may not flow as intended.
	Warnings []string `json:"warnings,omitempty"`
}

// Survival describes the survival mode of a node, in which it accepts and delivers the mail of all of our own clients
// without a quorum.
type Survival struct {
	By     string `json:"by"`
	Reason string `json:"why,omitempty"`
	Since  Time   `json:"since"`
	Until  Time   `json:"until"`
}

// IsSurviving reports whether a node is in survival mode.
func (s *Status) IsSurviving() bool {
	return slices.ContainsFunc(s.Nodes, func(n Node) bool { return n.Survival != nil })
}

// Summary says who has started the mode, and when it ends. It can contain untrusted text.
func (s *Survival) Summary() string {
	by := s.By
	if s.Reason != "" {
		by += " (" + s.Reason + ")"
	}
	return fmt.Sprintf("in survival mode until %s, or until a quorum has lasted for ten minutes; set by %s", s.Until.UTC().Format(time.RFC3339), by)
}
