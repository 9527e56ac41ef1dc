package setup

import (
	"context"
	"crypto"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"net"

	"quorumta/cluster/wire"
	"quorumta/internal/errutil"
)

// joinClient is the joining node's side of the protocol.
type joinClient struct {
	// Member describes the joining node. If its Address has no host, the local address that reaches the
	// cluster is used.
	Member JoiningMember
	// Key is the node's private key.
	Key crypto.Signer
	// CA is the SHA-256 of the cluster's CA certificate.
	CA [sha256.Size]byte
	// Secret comes from a join token, and Certificate (DER) from an earlier incarnation. One of them must be
	// set.
	Secret      []byte
	Certificate []byte
	// Renew requests a certificate for the new incarnation.
	Renew bool
	// WantsCAKey requests the CA key, with which the node can admit others.
	WantsCAKey bool
	// CheckFiles, if not nil, is called before the node is admitted, with its name and joinResponse.Files. An error
	// cancels the application.
	CheckFiles func(name string, files []string) error
	// CheckMembers is like CheckFiles for joinResponse.Members.
	CheckMembers func(ctx context.Context, members map[string]string) error
}

// joinNetwork is the dial-only wire.Network of an applicant.
type joinNetwork struct{ net.Dialer }

// Listen implements wire.Network. It always fails.
func (joinNetwork) Listen(string) (net.Listener, error) { return nil, errors.ErrUnsupported }

// Dial implements wire.Network.
func (n joinNetwork) Dial(ctx context.Context, address string) (net.Conn, error) {
	return n.DialContext(ctx, "tcp", address)
}

// Join asks the member at address to admit the applicant. A rejection is a *wire.JoinError, whose text says
// what to do.
func (a *joinClient) Join(ctx context.Context, address string) (*joinResponse, error) {
	if err := a.completeAddress(ctx, address); err != nil {
		return nil, err
	}
	if a.CheckFiles == nil && a.CheckMembers == nil {
		return a.join(ctx, address)
	}
	resp, err := a.send(ctx, address, joinRequest{Preflight: true})
	if err != nil || !resp.Preflight {
		return resp, err
	}
	if a.CheckFiles != nil {
		if err := a.CheckFiles(resp.Name, resp.Files); err != nil {
			return nil, err
		}
	}
	if a.CheckMembers != nil {
		if err := a.CheckMembers(ctx, resp.Members); err != nil {
			return nil, fmt.Errorf("%w; the token is still valid", err)
		}
	}
	return a.join(ctx, address)
}

// join asks for admission. Only a new full node copies the member's settings for clients.
func (a *joinClient) join(ctx context.Context, address string) (*joinResponse, error) {
	if len(a.Certificate) > 0 || a.Member.Witness {
		return a.send(ctx, address, joinRequest{})
	}
	return a.joinWithClientCAs(ctx, address)
}

// send repeats a request for as long as the answer is pending. The member delays each such answer.
func (a *joinClient) send(ctx context.Context, address string, request joinRequest) (*joinResponse, error) {
	for {
		resp, err := a.sendOnce(ctx, address, request)
		if err != nil || !resp.Pending {
			return resp, err
		}
	}
}

// sendOnce adds the applicant's description and credentials to a request, and sends it to the member at address.
func (a *joinClient) sendOnce(ctx context.Context, address string, request joinRequest) (*joinResponse, error) {
	request = joinRequest{
		Version: joinRequestVersion, Member: a.Member, Secret: a.Secret, Certificate: a.Certificate, Renew: a.Renew, Polls: true, WantsCAKey: a.WantsCAKey,
		Preflight: request.Preflight, Check: request.Check, ClientCAOffset: request.ClientCAOffset,
	}
	var err error
	request.Proof, err = signProof(a.Key, a.Member.Incarnation)
	if err != nil {
		return nil, err
	}
	body, err := json.Marshal(request)
	if err != nil {
		return nil, err
	}
	body, err = wire.Join(ctx, joinNetwork{}, address, a.CA, body)
	if errors.Is(err, wire.ErrCAMismatch) && len(a.Certificate) > 0 {
		return nil, errutil.Mark(fmt.Errorf("the CA of %s does not match cluster.tls.ca: check that this address is a member of the node's cluster. "+
			"If the cluster has been restored or its CA has been rotated, %s", address, tokenAdvice), err)
	}
	if err != nil {
		return nil, err
	}
	var resp joinResponse
	if err := json.Unmarshal(body, &resp); err != nil {
		return nil, fmt.Errorf("cannot parse the cluster's response: %w", err)
	}
	if err := resp.Template.decompress(); err != nil {
		return nil, fmt.Errorf("cannot decompress the cluster's settings: %w", err)
	}
	return &resp, nil
}

// completeAddress fills in a missing host in the applicant's address, and rejects an address equal to the
// member's.
func (a *joinClient) completeAddress(ctx context.Context, cluster string) error {
	host, port, err := net.SplitHostPort(a.Member.Address)
	if err != nil {
		return fmt.Errorf("invalid address for this node: %w", err)
	}
	if host == "" {
		// Dialing UDP sends nothing; it only selects the local address.
		conn, err := new(net.Dialer).DialContext(ctx, "udp", cluster)
		if err != nil {
			return fmt.Errorf("cannot reach the cluster at %s: %w", cluster, err)
		}
		host, _, err = net.SplitHostPort(conn.LocalAddr().String())
		err = errors.Join(err, conn.Close())
		if err != nil {
			return err
		}
	}
	a.Member.Address = net.JoinHostPort(host, port)
	if a.Member.Address == cluster {
		return fmt.Errorf("this node cannot use the address %s, which belongs to the member named in --join: name a running member on another machine, or choose another --port for a second node on this one", cluster)
	}
	return nil
}
