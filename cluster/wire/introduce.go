package wire

import (
	"context"
	"crypto/tls"
	"net/http"
	"strings"

	"quorumta/cluster/control"
	"quorumta/internal/rpc"
)

// IntroduceMethod is the only RPC that a node may call without being a known member. It still needs
// the cluster's ID and a node certificate of the cluster's CA.
const IntroduceMethod = "cluster.introduce"

// IntroduceRPC is IntroduceMethod with its request and response types.
const IntroduceRPC rpc.Method[rpc.Raw, rpc.Raw] = IntroduceMethod

// Introduction handles IntroduceMethod. member reports whether the caller is a known member.
type Introduction func(from control.Certificate, member bool, request []byte) error

// HandleIntroductions sets the handler of IntroduceMethod. It is called before Run.
func (p *Port) HandleIntroductions(h Introduction) {
	IntroduceRPC.Handle(rpc.RegistryFor(p), func(ctx context.Context, request rpc.Raw) (rpc.Raw, error) {
		c, _ := ctx.Value(callerKey{}).(caller)
		return nil, h(c.certificate, !c.nonMember, request)
	})
}

// identifyNonMember returns the caller of a request that does not come from a known member, and whether the
// request is a permitted introduction.
func (e *rpcEndpoint) identifyNonMember(r *http.Request) (caller, bool) {
	id := r.Header.Get(fromHeader)
	name, incarnation, _ := strings.Cut(id, "/")
	cert := control.Certificate{Name: name, Incarnation: incarnation}
	if r.TLS != nil {
		cert = control.ReadCertificate(r.TLS.PeerCertificates[0])
	}
	// Administrators' certificates name no incarnation.
	permitted := r.URL.Path == rpcPathPrefix+IntroduceMethod && r.Header.Get(clusterHeader) == e.port.o.Cluster &&
		cert.Name == name && cert.Incarnation != "" && !cert.IsAdministrator
	return caller{name: name, id: id, certificate: cert, nonMember: true}, permitted
}

// UnrecognizedCall describes a caller that expects this node at its address, but is not a member on this node's
// map, or cannot complete the TLS handshake.
type UnrecognizedCall struct {
	// Address is the caller's source address.
	Address string
	// Certificate is the zero value if the handshake failed. The caller is then not authenticated.
	Certificate control.Certificate
	// SameCluster is set if the caller is authenticated and has this cluster's ID.
	SameCluster bool
}

// reportFailedHandshake calls Options.OnUnrecognized if the client asked for this node by name, and for a
// protocol that members use.
func (p *Port) reportFailedHandshake(conn *tls.Conn) {
	s := conn.ConnectionState()
	if strings.EqualFold(s.ServerName, control.NameOf(p.o.Self)) && (s.NegotiatedProtocol == callProtocol || s.NegotiatedProtocol == raftProtocol) {
		p.o.OnUnrecognized(UnrecognizedCall{Address: conn.RemoteAddr().String()})
	}
}
