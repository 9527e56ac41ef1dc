package admin

import (
	"context"
	"crypto/tls"
	"testing"

	"quorumta/admin/api"
	"quorumta/internal/testenv"
)

// loopbackCert returns a certificate for 127.0.0.1 with the given common name.
func loopbackCert(t *testing.T, ca *testenv.Cert, name string) tls.Certificate {
	t.Helper()
	return testenv.NewCert(t, testenv.CertSpec{Issuer: ca, CommonName: name, Names: []string{"127.0.0.1"}}).TLS()
}

// The admin port accepts only certificates from the cluster's CA, and records their names.
func TestMutualTLS(t *testing.T) {
	h := open(t)
	ours, theirs := testenv.NewCA(t), testenv.NewCA(t)
	address := testenv.ReserveAddress(t).String()
	s := h.server
	ctx, cancel := context.WithCancel(context.Background())
	ended := make(chan error, 1)
	go func() {
		ended <- s.Serve(ctx, Options{Listen: address, TLS: &tls.Config{
			Certificates: []tls.Certificate{loopbackCert(t, ours, "n1")}, ClientCAs: ours.Pool(),
			ClientAuth: tls.RequireAndVerifyClientCert,
		}})
	}()
	defer func() {
		cancel()
		if err := <-ended; err != nil {
			t.Error(err)
		}
	}()
	dial := func(pair ...tls.Certificate) *api.Client {
		c := api.DialTLS(address, &tls.Config{RootCAs: ours.Pool(), Certificates: pair})
		t.Cleanup(c.Close)
		return c
	}
	admitted := dial(loopbackCert(t, ours, "admin"))
	wait(t, func() bool {
		_, err := admitted.Call(t.Context(), api.ProcQueueCount, api.CountRequest{})
		return err == nil
	})
	for name, c := range map[string]*api.Client{"no certificate": dial(), "another CA's": dial(loopbackCert(t, theirs, "operator"))} {
		if _, err := c.Call(t.Context(), api.ProcQueueCount, api.CountRequest{}); err == nil {
			t.Errorf("Count succeeded for the client %s, want it rejected", name)
		}
	}
	id := h.submit(t, "to.example")
	if _, err := admitted.Change(t.Context(), api.ProcQueueAction, api.ActionRequest{Action: api.ActionHold, ID: id, By: "anna"}); err != nil {
		t.Fatal(err)
	}
	show, err := admitted.Call(t.Context(), api.ProcQueueShow, api.ShowRequest{ID: id})
	if err != nil || show.Message.HeldBy != "anna (certificate admin)" {
		t.Fatalf("Show() = %+v, %v, want a message held by anna (certificate admin)", show, err)
	}
}
