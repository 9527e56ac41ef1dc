package httpapi

import (
	"crypto/tls"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/emersion/go-sasl"
	gosmtp "github.com/emersion/go-smtp"

	"quorumta/admin/api"
)

// An application that exceeds its quota, or whose key or password stops working, is listed until it succeeds again.
func TestApplicationProblemsAreListed(t *testing.T) {
	t.Parallel()
	h := startAPIClusterWith(t, 1, "", `logins: [{name: users, password: '"right"', plain: true}]
rates: [{name: hourly, if: sender.local == "flood", per: message.application, recipients: 1/1h}]
`, "tls: offer", "tls: offer, logins: [users]")
	node := h.cluster.Nodes[0]
	send := func(user, password, from string) error {
		c, err := gosmtp.DialStartTLS(node.SMTP, &tls.Config{InsecureSkipVerify: true})
		if err != nil {
			return err
		}
		defer func() { _ = c.Close() }()
		if err := c.Auth(sasl.NewPlainClient("", user, password)); err != nil {
			return err
		}
		return c.SendMail(from+"@shop.example", []string{"a@x.example"}, strings.NewReader("Subject: x\r\n\r\nx\r\n"))
	}
	const message = `{"from":"a@shop.example","to":["a@x.example"],"text":"x"}`
	succeed := func() {
		h.expectStatus("shop", "MessageSend", message, http.StatusOK)
		for _, user := range []string{"erp", "news"} {
			if err := send(user, "right", "a"); err != nil {
				t.Fatal(err)
			}
		}
	}
	await := func(want ...string) {
		waitFor(t, "the problems are: "+strings.Join(want, ", "), func() bool {
			var status api.Status
			err := node.Query(t.Context(), &status, "cluster", "status")
			var got []string
			for _, a := range status.Problems {
				if name, ok := strings.CutPrefix(a.Name, "QuorumtaApplication"); ok {
					code, _, _ := strings.Cut(a.Reply, " ")
					got = append(got, name+" "+a.Subject+" "+code)
				}
			}
			time.Sleep(time.Second) // each query starts a process
			slices.Sort(got)
			return err == nil && slices.Equal(got, want)
		})
	}
	succeed()
	h.keys["revoked"] = "revoked"
	for i := range 3 {
		if err := send("news", "right", "flood"); (err == nil) != (i == 0) {
			t.Fatalf("message %d under a quota of one: %v", i+1, err)
		}
		if send("erp", "wrong", "a") == nil {
			t.Fatal("a wrong password was accepted")
		}
		h.expectStatus("revoked", "MessageSend", message, http.StatusUnauthorized)
	}
	await("CannotLogIn login:erp 535", "CannotLogIn shop 401", "OverQuota login:news 450")
	succeed()
	await()
}
