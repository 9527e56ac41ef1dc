package throughput

import (
	"strings"
	"testing"

	"github.com/emersion/go-msgauth/dkim"
	"github.com/miekg/dns"
)

// The clients' DKIM signature verifies against the site's DNS.
func TestSignatureVerifiesAgainstSiteDNS(t *testing.T) {
	s, err := NewCheckedSetup(t.TempDir(), "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer s.Close()
	const from, body = "From: <load@bench.example>\r\n", "one\r\ntwo\r\n"
	fields, err := s.Sign(from, body)
	if err != nil {
		t.Fatal(err)
	}
	results, err := dkim.VerifyWithOptions(strings.NewReader(fields+"X-Other: 1\r\n"+from+"\r\n"+body), &dkim.VerifyOptions{
		LookupTXT: func(name string) ([]string, error) {
			resp, err := dns.Exchange(new(dns.Msg).SetQuestion(dns.Fqdn(name), dns.TypeTXT), s.DNS)
			if err != nil || len(resp.Answer) != 1 {
				t.Fatalf("TXT query for %s = %v, %v, want one record", name, resp, err)
			}
			return []string{strings.Join(resp.Answer[0].(*dns.TXT).Txt, "")}, nil
		},
	})
	if err != nil || len(results) != 1 || results[0].Err != nil {
		t.Errorf("DKIM verification = %+v, %v, want one valid signature", results, err)
	}
}

// A message without a required authentication result fails the verdict.
func TestVerdictDetectsUncheckedMessage(t *testing.T) {
	s := &CheckedSetup{Domain: "relay.bench.example"}
	whole := "DKIM-Signature: d=relay.bench.example\r\nAuthentication-Results: x; spf=pass; dkim=pass; dmarc=pass\r\nX-Bench-Milter: 1\r\n"
	s.RecordHeader([]byte(whole))
	if err := s.CheckArrivals(); err != nil {
		t.Error(err)
	}
	s.RecordHeader([]byte(strings.Replace(whole, "dmarc=pass", "dmarc=none", 1)))
	if err := s.CheckArrivals(); err == nil || !strings.Contains(err.Error(), "of 2 messages, these lacked a required header: 1 without dmarc=pass;") {
		t.Errorf("Verdict() = %v, want an error about 1 of 2 messages without dmarc=pass", err)
	}
}
