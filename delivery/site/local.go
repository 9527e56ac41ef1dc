package site

import (
	"context"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/codes"

	"quorumta/delivery/transport"
	"quorumta/internal/tracing"
	"quorumta/telemetry/transcript"
)

// localConn wraps the connection of a transport that has no hosts.
type localConn struct {
	transport.Conn
	site *Site
}

// Close implements transport.Conn. It closes the connection and updates the destination's count.
func (c *localConn) Close(ctx context.Context) {
	c.Conn.Close(ctx)
	c.site.markDisconnected()
}

// openLocal implements Connect for a transport that has no hosts.
func (s *Site) openLocal(ctx context.Context, name string, opener transport.Opener) (transport.Conn, *Failure) {
	ctx, span := tracing.Start(ctx, "connect")
	span.SetAttributes(attribute.String("quorumta.transport", name))
	defer span.End()
	conn, err := opener.Open(transcript.NewContext(ctx, s.set.o.Transcripts.Open(transcript.Peer{Host: name})))
	if err != nil {
		span.SetStatus(codes.Error, err.Error())
		s.markUnreachable()
		return nil, sessionFailure("", "", err)
	}
	s.markConnected()
	return &localConn{Conn: conn, site: s}, nil
}
