package httpapi

import (
	"fmt"
	"net/http"
	"net/http/cookiejar"
	"net/smtp"
	"net/url"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"quorumta/internal/testenv"
)

// messageTo returns a MessageSend request with the given number of recipients at a domain.
func messageTo(count int, domain string) string {
	var to []string
	for i := range count {
		to = append(to, fmt.Sprintf(`"r%d@%s"`, i, domain))
	}
	return `{"from":"a@shop.example","text":"x","to":[` + strings.Join(to, ",") + `]}`
}

// The first recipient expires long before the others, and its room does not suffice for the deferred request.
func TestRetryAfterCoversTheWholeMessage(t *testing.T) {
	t.Parallel()
	h := startAPIClusterWith(t, 1, "", `applications: [{name: shop, recipients: 4/8s}]
rates: [{name: crm, if: client.login == "crm", recipients: 4/8s}]
`)
	for _, application := range []string{"shop", "crm"} {
		h.expectStatus(application, "MessageSend", messageTo(1, "x.example"), http.StatusOK)
	}
	time.Sleep(2 * time.Second)
	var retryAt []time.Time
	for _, application := range []string{"shop", "crm"} {
		h.expectStatus(application, "MessageSend", messageTo(2, "x.example"), http.StatusOK)
		a := h.expectStatus(application, "MessageSend", messageTo(4, "x.example"), http.StatusTooManyRequests, "4 recipients per 8s")
		seconds, _ := strconv.Atoi(a.header.Get("Retry-After"))
		if seconds > 9 {
			t.Fatalf("%s: Retry-After is %d", application, seconds)
		}
		retryAt = append(retryAt, time.Now().Add(time.Duration(seconds)*time.Second))
	}
	for i, application := range []string{"shop", "crm"} {
		time.Sleep(time.Until(retryAt[i]))
		h.expectStatus(application, "MessageSend", messageTo(4, "x.example"), http.StatusOK)
	}
	h.expectStatus("shop", "MessageSend", messageTo(5, "x.example"), http.StatusBadRequest, "fewer recipients")
}

func TestQuotaCountsAResubmissionOnceAndAlertsItsContact(t *testing.T) {
	t.Parallel()
	h := startAPIClusterWith(t, 1, "", `applications:
  - {name: billing, clients: [127.0.0.0/8], messages: 2/1h, contact: team@corp.example}
  - {name: shop, messages: 0/1h}
`, "tls: offer", "tls: off, deduplicate: loopback")
	h.expectStatus("shop", "MessageSend", messageTo(1, "x.example"), http.StatusTooManyRequests)
	for i, id := range []int{1, 1, 1, 2, 3} {
		content := fmt.Appendf(nil, "Message-ID: <%d@corp.example>\r\n\r\nx\r\n", id)
		if err := smtp.SendMail(h.cluster.Nodes[0].SMTP, nil, "a@corp.example", []string{"b@x.example"}, content); (err == nil) != (id < 3) {
			t.Fatalf("message %d: %v", i+1, err)
		}
	}
	waitFor(t, "the contact is notified", func() bool { return h.countOccurrences("To: <team@corp.example>") > 0 })
	if h.countOccurrences("billing is over its quota") == 0 || h.countOccurrences("shop") > 0 {
		t.Errorf("the next hop has received %+v", h.server.Messages())
	}
}

func TestConfinedApplications(t *testing.T) {
	t.Parallel()
	web := testenv.ReserveAddress(t)
	h := startAPIClusterWith(t, 1, "", fmt.Sprintf(`web: {listen: %q, tls: off, passwords: %s}
applications:
  - {name: shop, recipient_domains: corp.example}
  - {name: crm, sandbox: {to: qa@corp.example}, viewer: [lena]}
`, web, writePasswords(t)))
	h.expectStatus("shop", "MessageSend", messageTo(1, "x.example"), http.StatusForbidden, "r0@x.example")
	h.expectStatus("shop", "MessageSend", `{"from":"a@shop.example","to":["b@corp.example"],"text":"x","headers":{"X-SMTPAPI":"{}"}}`, http.StatusOK)
	waitFor(t, "the header arrives disabled", func() bool { return h.countOccurrences("X-Disabled-X-") == 1 })

	h.expectStatus("crm", "MessageSend", messageTo(1, "customer.example"), http.StatusOK)
	waitFor(t, "app show lists the caught mail", func() bool {
		out, _ := h.cluster.Nodes[0].Command(t.Context(), "app", "show", "crm") // an error lacks the texts
		return strings.Contains(string(out), "caught 1 message") && strings.Contains(string(out), "r0@customer.example")
	})
	lena := &teamMember{t: t, origin: "http://" + web.String()}
	lena.client.Jar, _ = cookiejar.New(nil) // it fails only with options
	lena.expect("/login", url.Values{"name": {"lena"}, "password": {"secret"}}, http.StatusOK, "qa@corp.example", "caught 1 message", "customer.example")
}

// writePasswords writes a file of web users in which lena has the password "secret", and returns its path.
func writePasswords(t *testing.T) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "people")
	if err := os.WriteFile(path, []byte("lena:"+hashOfSecret+"\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}
