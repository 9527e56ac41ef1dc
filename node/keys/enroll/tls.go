package enroll

import (
	"context"
	"crypto/sha256"
	"encoding/hex"

	"quorumta/internal/config/value"
)

// clientCAPartBytes is the size of each part of Answer.ClientCAs except the last. It fits in an answer as base64.
const clientCAPartBytes = 40 << 10

// TLS holds the admitting member's section tls, without its own certificate.
type TLS struct {
	// Clients is the path of tls.clients. It is relative if the file is in the member's directory.
	Clients string `json:"clients,omitempty"`
	// AllowServerAuth and ACME are the keys of the same names.
	AllowServerAuth bool             `json:"allow_server_auth,omitempty"`
	ACME            value.Challenges `json:"acme,omitzero"`
	// ClientCASum is the checksum of Answer.ClientCAs. The Registrar sets it.
	ClientCASum string `json:"client_ca_sum,omitempty"`
}

// checksum returns the value of TLS.ClientCASum.
func checksum(content []byte) string {
	sum := sha256.Sum256(content)
	return hex.EncodeToString(sum[:])
}

// asksForClientCAs reports whether r is a valid request for a part of Answer.ClientCAs.
func (reg *Registrar) asksForClientCAs(ctx context.Context, r Request) bool {
	isPartRequest := r.Preflight && r.ClientCAOffset != nil && len(r.Certificate) == 0
	return isPartRequest && reg.ClientCAs != nil && reg.HasToken(ctx, r.Secret)
}

// clientCAPart returns the answer with the part of the client CA file at offset.
func (reg *Registrar) clientCAPart(offset int) *Answer {
	content := reg.ClientCAs()
	rest := content[min(max(offset, 0), len(content)):]
	return &Answer{Preflight: true, ClientCAs: rest[:min(len(rest), clientCAPartBytes)]}
}

// joinWithClientCAs fetches the member's client CA file, and then asks for admission. The answer lacks the file if it
// has changed meanwhile.
func (a *Applicant) joinWithClientCAs(ctx context.Context, address string) (*Answer, error) {
	var content []byte
	for more := true; more; {
		resp, err := a.send(ctx, address, Request{Preflight: true, ClientCAOffset: new(len(content))})
		if err != nil || !resp.Preflight { // a member that knows no preflight requests has admitted the node
			return resp, err
		}
		content = append(content, resp.ClientCAs...)
		more = len(resp.ClientCAs) == clientCAPartBytes
	}
	resp, err := a.send(ctx, address, Request{})
	if err == nil && resp.Pattern != nil && resp.Pattern.TLS.ClientCASum == checksum(content) {
		resp.ClientCAs = content
	}
	return resp, err
}
