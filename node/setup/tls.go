package setup

import (
	"context"
	"crypto/sha256"
	"encoding/hex"

	"quorumta/config/value"
)

// clientCAPartBytes is the size of each part of joinResponse.ClientCAs except the last. It fits in an answer as base64.
const clientCAPartBytes = 40 << 10

// TLSTemplate holds the admitting member's section tls, without its own certificate.
type TLSTemplate struct {
	// Clients is the path of tls.clients. It is relative if the file is in the member's directory.
	Clients string `json:"clients,omitempty"`
	// AllowServerAuth and ACME are the keys of the same names.
	AllowServerAuth bool                     `json:"allow_server_auth,omitempty"`
	ACME            value.ChallengeListeners `json:"acme,omitzero"`
	// ClientCASum is the checksum of joinResponse.ClientCAs. The JoinServer sets it.
	ClientCASum string `json:"client_ca_sum,omitempty"`
}

// clientCAChecksum returns the value of TLSTemplate.ClientCASum.
func clientCAChecksum(content []byte) string {
	sum := sha256.Sum256(content)
	return hex.EncodeToString(sum[:])
}

// asksForClientCAs reports whether r is a valid request for a part of joinResponse.ClientCAs.
func (reg *JoinServer) asksForClientCAs(ctx context.Context, r joinRequest) bool {
	isPartRequest := r.Preflight && r.ClientCAOffset != nil && len(r.Certificate) == 0
	return isPartRequest && reg.ClientCAs != nil && reg.HasToken(ctx, r.Secret)
}

// clientCAPart returns the answer with the part of the client CA file at offset.
func (reg *JoinServer) clientCAPart(offset int) *joinResponse {
	content := reg.ClientCAs()
	rest := content[min(max(offset, 0), len(content)):]
	return &joinResponse{Preflight: true, ClientCAs: rest[:min(len(rest), clientCAPartBytes)]}
}

// joinWithClientCAs fetches the member's client CA file, and then asks for admission. The answer lacks the file if it
// has changed meanwhile.
func (a *joinClient) joinWithClientCAs(ctx context.Context, address string) (*joinResponse, error) {
	var content []byte
	for more := true; more; {
		resp, err := a.send(ctx, address, joinRequest{Preflight: true, ClientCAOffset: new(len(content))})
		if err != nil || !resp.Preflight { // see joinRequest.Preflight
			return resp, err
		}
		content = append(content, resp.ClientCAs...)
		more = len(resp.ClientCAs) == clientCAPartBytes
	}
	resp, err := a.send(ctx, address, joinRequest{})
	if err == nil && resp.Template != nil && resp.Template.TLS.ClientCASum == clientCAChecksum(content) {
		resp.ClientCAs = content
	}
	return resp, err
}
