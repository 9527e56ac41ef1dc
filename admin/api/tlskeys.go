package api

import (
	"fmt"
	"slices"
	"strings"
)

// The keys of Configuration.TLSKeys.
const (
	keyClients         = "tls.clients"
	keyAllowServerAuth = "tls.allow_server_auth"
	keyACMEHTTP        = "tls.acme.http"
	keyACMETLS         = "tls.acme.tls"
)

// MissingTLSKeyAdvice says how to resolve the notices of DescribeMissingTLSKeys.
const MissingTLSKeyAdvice = "apply does not copy tls, so add the key on each of these nodes and restart them, one at a time"

// DescribeMissingTLSKeys describes each key of the section tls that the shared settings depend on, but that some nodes lack. It
// never names a node that does not report these keys.
func (s *Status) DescribeMissingTLSKeys() (notices []string) {
	nodesWith := map[string][]string{}
	nodesWithout := map[string][]string{}
	for _, n := range s.Nodes {
		if n.Configuration == nil {
			continue
		}
		for key, isSet := range n.Configuration.TLSKeys {
			if isSet {
				nodesWith[key] = append(nodesWith[key], n.Name)
			} else {
				nodesWithout[key] = append(nodesWithout[key], n.Name)
			}
		}
	}
	report := func(key, consequence string) {
		if nodes := nodesWithout[key]; len(nodes) > 0 {
			slices.Sort(nodes)
			notices = append(notices, fmt.Sprintf("%s is not set on %s, so %s", key, strings.Join(nodes, ", "), consequence))
		}
	}
	report(keyClients, "client.certificate is always empty there")
	if len(nodesWith[keyAllowServerAuth]) > 0 { // only the other nodes show that it is wanted
		report(keyAllowServerAuth, "some client certificates that other nodes accept are ignored there")
	}
	if len(nodesWithout[keyACMEHTTP]) == 0 || len(nodesWithout[keyACMETLS]) == 0 { // all nodes answer one type of challenge
		return notices
	}
	const unanswered = "an ACME order can fail for any name that points there"
	if len(nodesWith[keyACMETLS]) > 0 {
		report(keyACMETLS, unanswered)
	}
	if len(nodesWith[keyACMEHTTP]) > 0 || len(nodesWith[keyACMETLS]) == 0 {
		report(keyACMEHTTP, unanswered)
	}
	return notices
}
