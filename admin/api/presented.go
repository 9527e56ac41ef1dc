package api

import (
	"crypto/x509"
	"fmt"
	"maps"
	"slices"
	"strings"
)

// PresentedCertificate describes the certificate that a listener presents to a client that requests no name.
type PresentedCertificate struct {
	Listener string `json:"listener"`
	// Issuer is the name of the CA, or "" for a self-signed certificate.
	Issuer string `json:"issuer,omitempty"`
	// Names lists its DNS names, except the node's own.
	Names []string `json:"names,omitempty"`
}

// Origin returns "self-signed", or a phrase that names the issuer.
func (c PresentedCertificate) Origin() string {
	if c.Issuer == "" {
		return "self-signed"
	}
	return "issued by " + c.Issuer
}

// covers reports whether the certificate is valid for one of the Names of another certificate.
func (c PresentedCertificate) covers(name string) bool {
	return slices.Contains(c.Names, name) || (&x509.Certificate{DNSNames: c.Names}).VerifyHostname(name) == nil
}

// CertificateDifferenceAdvice says how to resolve the notices of DescribeCertificateDifferences.
const CertificateDifferenceAdvice = "clients that verify TLS may fail after a failover, so install matching certificates on all nodes"

// DescribeCertificateDifferences describes each listener at which the nodes present different issuers or names.
func (s *Status) DescribeCertificateDifferences() (notices []string) {
	byListener := map[string]map[string]PresentedCertificate{}
	for _, n := range s.Nodes {
		for _, c := range n.Presented {
			if byListener[c.Listener] == nil {
				byListener[c.Listener] = map[string]PresentedCertificate{}
			}
			byListener[c.Listener][n.Name] = c
		}
	}
	for _, listener := range slices.Sorted(maps.Keys(byListener)) {
		byNode := byListener[listener]
		if issuers := describeIssuers(byNode); len(issuers) > 1 {
			notices = append(notices, fmt.Sprintf("the certificates of listener %s differ: %s", listener, strings.Join(issuers, "; ")))
			continue
		}
		for _, node := range slices.Sorted(maps.Keys(byNode)) {
			if names := missingNames(byNode[node], byNode); len(names) > 0 {
				notices = append(notices,
					fmt.Sprintf("the certificate of listener %s on %s lacks %s, which other nodes present", listener, node, strings.Join(names, ", ")))
			}
		}
	}
	return notices
}

// describeIssuers returns one phrase for each issuer, with the nodes that use it.
func describeIssuers(byNode map[string]PresentedCertificate) (phrases []string) {
	nodes := map[string][]string{}
	for _, node := range slices.Sorted(maps.Keys(byNode)) {
		origin := byNode[node].Origin()
		nodes[origin] = append(nodes[origin], node)
	}
	for _, origin := range slices.Sorted(maps.Keys(nodes)) {
		phrases = append(phrases, origin+" on "+strings.Join(nodes[origin], ", "))
	}
	return phrases
}

// missingNames returns the names that other nodes present and own lacks. Each node may have a public name of its own,
// so a name that only one node presents does not count if own has such a name too.
func missingNames(own PresentedCertificate, byNode map[string]PresentedCertificate) (missing []string) {
	presenters := map[string]int{}
	for _, c := range byNode {
		for _, name := range c.Names {
			presenters[name]++
		}
	}
	hasUniqueName := slices.ContainsFunc(own.Names, func(name string) bool { return presenters[name] == 1 })
	for _, name := range slices.Sorted(maps.Keys(presenters)) {
		if !own.covers(name) && (presenters[name] > 1 || !hasUniqueName) {
			missing = append(missing, name)
		}
	}
	return missing
}
