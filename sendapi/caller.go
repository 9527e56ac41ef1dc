package sendapi

import (
	"cmp"
	"errors"
	"net/http"

	"connectrpc.com/connect/v2"

	"quorumta/policy/applications"
	"quorumta/security/clientlimit"
	"quorumta/security/credential"
)

// identifyCaller returns the origin of a request with a key. Its application is "" if the key is invalid. It fails if the
// node cannot tell, or if the application may not use the key from the client's address.
func (s *Server) identifyCaller(r *http.Request, key string) (caller, error) {
	peer := peerAddr(r)
	origin := caller{addr: cmp.Or(clientlimit.RequestAddr(r), peer), tls: requestTLS(r, peer)}
	client := applications.Client{Addr: origin.addr}
	if ref, ok := credential.ParseSecret(key); ok && s.o.Credentials != nil {
		ctx := r.Context()
		sends := isSendPath(r.URL.Path)
		if err := s.judgeCredential(ref, sends, s.o.Credentials.Verify(ctx, key)); err != nil {
			return origin, unlessUnauthenticated(err)
		}
		origin.credential = ref
		origin.checkKey = func() error { return s.judgeCredential(ref, sends, s.o.Credentials.Recheck(ctx, ref)) }
		client.APIKey = ref.Application
		client.Login = applications.CredentialLogin(ref.Application)
	} else {
		client.APIKey = s.o.Application(key)
		origin.checkKey = func() error {
			if s.o.Application(key) != client.APIKey {
				return unknownKeyError()
			}
			return nil
		}
	}
	if e := s.entries().ForbiddingEntry(client); e != nil {
		if s.o.KeyRefused != nil {
			s.o.KeyRefused(origin.addr, e.Name, "the application may not use it from this address")
		}
		return origin, apiErrorf(connect.CodePermissionDenied,
			"application %s may not use its keys from %s; ask an administrator to add that address to only_from in its entry", e.Name, origin.addr)
	}
	if origin.credential.ID != "" {
		s.o.Credentials.RecordUse(origin.credential, origin.addr)
	}
	origin.application = client.APIKey
	return origin, nil
}

// entries returns the current entries of the applications, or nil.
func (s *Server) entries() *applications.Set {
	if s.o.Entries == nil {
		return nil
	}
	return s.o.Entries()
}

// judgeCredential converts the result of verifying a credential to that of the request. If the request sends mail, its
// SMTP session decides about an unconfirmed credential, because only that knows whether it may use the fallback queue.
func (s *Server) judgeCredential(ref credential.Ref, sends bool, err error) error {
	if sends && errors.Is(err, credential.ErrUnconfirmed) {
		err = nil
	}
	switch {
	case errors.Is(err, credential.ErrUnknown):
		return apiErrorf(connect.CodeUnavailable, "%v; retry the request, or use another node", err)
	case err != nil || s.entries().ByName(ref.Application) == nil:
		return unknownKeyError()
	}
	return nil
}

// unlessUnauthenticated returns err, or nil if it is the error for an invalid key.
func unlessUnauthenticated(err error) error {
	if connect.CodeOf(err) == connect.CodeUnauthenticated {
		return nil
	}
	return err
}
