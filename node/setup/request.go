package setup

import (
	"crypto"
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"errors"
	"fmt"
)

// joinRequestVersion is the version of both joinRequest and joinResponse.
const joinRequestVersion = 1

// JoiningMember describes a joining node.
type JoiningMember struct {
	// Name is "" if the cluster should choose one.
	Name        string `json:"name,omitempty"`
	Incarnation string `json:"incarnation"`
	// Address is host:port of its cluster port.
	Address string `json:"address"`
	// Version is the binary's version, and FormatVersion the newest format version that it supports.
	Version       string `json:"version"`
	FormatVersion int    `json:"level"`
	// Zone is optional.
	Zone string `json:"zone,omitempty"`
	// Witness requests admission as a witness.
	Witness bool `json:"witness,omitempty"`

	// CertIncarnation and CertIssuedUnix are the incarnation and issue time (Unix seconds) of the node's certificate. The
	// admitting member sets them.
	CertIncarnation string `json:"-"`
	CertIssuedUnix  int64  `json:"-"`
}

// joinRequest is a join request. It carries a token or a certificate.
type joinRequest struct {
	Version int           `json:"v"`
	Member  JoiningMember `json:"member"`
	// Secret is the token's secret.
	Secret []byte `json:"secret,omitempty"`
	// Certificate is the node's certificate from an earlier incarnation, in DER.
	Certificate []byte `json:"certificate,omitempty"`
	// Renew requests a certificate for the new incarnation.
	Renew bool `json:"renew,omitempty"`
	// Preflight asks only for joinResponse.Files. A member that does not know the token yet tries to redeem it instead.
	Preflight bool `json:"preflight,omitempty"`
	// Check makes a preflight request ask for joinResponse.Verdict too.
	Check bool `json:"check,omitempty"`
	// ClientCAOffset makes a preflight request ask for the part of joinResponse.ClientCAs at that offset instead.
	ClientCAOffset *int `json:"client_ca_offset,omitempty"`
	// Polls is always set. Members of release 28b0bacb send joinResponse.Pending only then.
	Polls bool `json:"polls,omitempty"`
	// WantsCAKey requests joinResponse.CAKey.
	WantsCAKey bool `json:"wants_ca_key,omitempty"`
	// Proof is a certificate request in DER, signed with the node's key, with the incarnation as its subject's
	// serial number.
	Proof []byte `json:"proof"`
}

// joinResponse is the response to a successful joinRequest.
type joinResponse struct {
	// Cluster is the cluster's ID.
	Cluster string `json:"cluster,omitempty"`
	// Name is the new node's name.
	Name string `json:"name,omitempty"`
	// Witness confirms admission as a witness.
	Witness bool `json:"witness,omitempty"`
	// CA and Certificate are PEM. They are empty if the node had a certificate and did not request renewal.
	CA          string `json:"ca,omitempty"`
	Certificate string `json:"certificate,omitempty"`
	// CAKey is the CA's private key in PEM. Only a full node that has presented a token gets it.
	CAKey string `json:"ca_key,omitempty"`
	// SingleCopy means that even with the new node, the cluster stores some mail on only one node.
	SingleCopy bool `json:"single_copy,omitempty"`
	// FloatingAddresses maps the cluster's floating addresses to their VRRP router IDs. A witness gets none.
	FloatingAddresses map[string]int `json:"floating_addresses,omitempty"`
	// Members maps all members, including the new one, to their addresses.
	Members map[string]string `json:"members,omitempty"`
	// Template is the template for the node's configuration.
	Template *ConfigTemplate `json:"pattern,omitempty"`
	// Preflight means that the node has not been admitted. Only Name, Files and, for a token, the other Members are set
	// then.
	Preflight bool `json:"preflight,omitempty"`
	// Verdict is the answer to joinRequest.Check, which also sets Cluster.
	Verdict *joinVerdict `json:"verdict,omitempty"`
	// Pending means that the member is still preparing for the node, which must repeat its request.
	Pending bool `json:"pending,omitempty"`
	// Files names the local files that the member's configuration uses, as that has them.
	Files []string `json:"files,omitempty"`
	// ClientCAs is the content of the member's tls.clients. It can exceed the size of an answer, so it travels in parts
	// before the node is admitted, and joinClient.Join assembles them.
	ClientCAs []byte `json:"client_cas,omitempty"`
}

// ConfigTemplate holds the settings that a new node copies from an existing member.
type ConfigTemplate struct {
	// Domain is appended to the node's name to form its host name.
	Domain string `json:"domain"`
	// Heartbeat is the configured value, or "" for the default.
	Heartbeat string `json:"heartbeat,omitempty"`
	// LogKeep is the configured value, or "" for the default.
	LogKeep string `json:"log_keep,omitempty"`
	// ManagedBy is the configured value, or "".
	ManagedBy string `json:"managed_by,omitempty"`
	// Acknowledge is the configured value, or "" for the default.
	Acknowledge string             `json:"acknowledge,omitempty"`
	Listeners   []ListenerTemplate `json:"listeners"`
	// Services are the member's web UI and HTTP API.
	Services []ServiceTemplate `json:"services,omitempty"`
	TLS      TLSTemplate       `json:"tls,omitzero"`
	// Encryption is the member's encryption section in JSON, or "". It names the source of the keys, and never
	// contains one.
	Encryption string `json:"encryption,omitempty"`
	// Shared is the cluster-wide configuration in YAML, or "" if it is too large to send.
	Shared string `json:"shared"`
	// SharedGzip replaces a large Shared in transit.
	SharedGzip []byte `json:"shared_gzip,omitempty"`
	// Mode holds the permissions for the new file, from the member's.
	Mode uint32 `json:"mode,omitempty"`
}

// ListenerTemplate describes an SMTP listener of the admitting member.
type ListenerTemplate struct {
	Name    string `json:"name"`
	Address string `json:"address"`
	TLS     string `json:"tls,omitempty"`
	Proxy   string `json:"proxy,omitempty"`
	// Extensions restricts extensions to networks.
	Extensions map[string]string `json:"extensions,omitempty"`
	// More holds further configuration keys with JSON values.
	More map[string]string `json:"more,omitempty"`
}

// signProof returns a certificate request that binds key to the incarnation.
func signProof(key crypto.Signer, incarnation string) ([]byte, error) {
	proof, err := x509.CreateCertificateRequest(rand.Reader, &x509.CertificateRequest{
		Subject: pkix.Name{Organization: []string{"quorumta"}, SerialNumber: incarnation},
	}, key)
	if err != nil {
		return nil, fmt.Errorf("cannot sign the join request: %w", err)
	}
	return proof, nil
}

// verifyProof checks the request's proof and returns the public key that signed it.
func (r joinRequest) verifyProof() (crypto.PublicKey, error) {
	csr, err := x509.ParseCertificateRequest(r.Proof)
	if err == nil {
		err = csr.CheckSignature()
	}
	if err != nil {
		return nil, fmt.Errorf("the join request has no valid signature: %w", err)
	}
	if csr.Subject.SerialNumber != r.Member.Incarnation || r.Member.Incarnation == "" {
		return nil, errors.New("the join request was signed for another node with the same name")
	}
	return csr.PublicKey, nil
}
