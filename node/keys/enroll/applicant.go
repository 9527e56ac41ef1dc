package enroll

import (
	"context"
	"crypto"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"net"

	"quorumta/cluster/wire"
)

// Applicant is the newcomer's side.
type Applicant struct {
	// Member is who wants to join; without a host, Address gets the one by
	// which this machine reaches the cluster.
	Member Member
	// Key is the newcomer's own.
	Key crypto.Signer
	// CA is the SHA-256 of the certificate of the cluster's CA.
	CA [sha256.Size]byte
	// Secret is a token's, Certificate (DER) that of an earlier life: one of
	// them is there.
	Secret      []byte
	Certificate []byte
	// Renew asks for a certificate of this life in the place of that one.
	Renew bool
}

// network is how the applicant reaches the cluster.
type network struct{ net.Dialer }

// Listen implements wire.Network: an applicant does not.
func (network) Listen(string) (net.Listener, error) { return nil, errors.ErrUnsupported }

// Dial implements wire.Network.
func (n network) Dial(ctx context.Context, address string) (net.Conn, error) {
	return n.DialContext(ctx, "tcp", address)
}

// Apply asks the member at host:port to let the applicant in. What the cluster
// refuses is a *wire.JoinError, whose text says what to do.
func (a *Applicant) Apply(ctx context.Context, address string) (*Answer, error) {
	if err := a.locate(ctx, address); err != nil {
		return nil, err
	}
	request := Request{Version: requestVersion, Member: a.Member, Secret: a.Secret, Certificate: a.Certificate, Renew: a.Renew}
	var err error
	if request.Proof, err = prove(a.Key, a.Member.Incarnation); err != nil {
		return nil, err
	}
	body, err := json.Marshal(request)
	if err != nil {
		return nil, err
	}
	if body, err = wire.Join(ctx, network{}, address, a.CA, body); err != nil {
		return nil, err
	}
	var answer Answer
	if err := json.Unmarshal(body, &answer); err != nil {
		return nil, fmt.Errorf("cannot parse the cluster's response: %w", err)
	}
	return &answer, nil
}

// locate completes the applicant's address.
func (a *Applicant) locate(ctx context.Context, cluster string) error {
	host, port, err := net.SplitHostPort(a.Member.Address)
	if err != nil {
		return fmt.Errorf("this node's address: %w", err)
	}
	if host == "" {
		// Sends nothing: the kernel only looks up its way to there.
		way, err := new(net.Dialer).DialContext(ctx, "udp", cluster)
		if err != nil {
			return fmt.Errorf("find the cluster at %s: %w", cluster, err)
		}
		host, _, err = net.SplitHostPort(way.LocalAddr().String())
		if err = errors.Join(err, way.Close()); err != nil {
			return err
		}
	}
	a.Member.Address = net.JoinHostPort(host, port)
	if a.Member.Address == cluster {
		return fmt.Errorf("%s is the address of the member that you are joining: choose another --port for this node", cluster)
	}
	return nil
}
