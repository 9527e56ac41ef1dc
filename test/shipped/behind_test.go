package shipped

import (
	"cmp"
	"fmt"
	"io/fs"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"go.yaml.in/yaml/v3"

	"quorumta/smtp/smtptest"
)

// viaPostfix is the sender whose mail a relay routes to the internal server instead of its own hop.
const viaPostfix = "behind@office.example"

// embeddings are the ways to hide USER@else.example in a recipient of the domain OWN. A stock Postfix forwards each.
var embeddings = []string{
	"USER%else.example@OWN", `"USER@else.example"@OWN`, "else.example!USER@OWN", "USER%else.example%OWN@OWN",
	"OWN!else.example!USER@OWN", `"USER%else.example@OWN"@OWN`, `"USER\%else.example"@OWN`, "@OWN:USER%ELSE.example@OWN",
}

// internalServer is a Postfix behind the relays that trusts them, and is the final destination of their domains.
type internalServer struct {
	*smtptest.ExternalServer
	// beyond receives the mail that it forwards.
	beyond *hop
	lastID int
}

func startInternalServer(t *testing.T) *internalServer {
	domains := hostname + " " + recipeDomain
	for _, c := range configurations {
		domains += " " + c.inbound
	}
	beyond := startHop(t)
	return &internalServer{beyond: beyond, ExternalServer: smtptest.StartPostfix(t, beyond.address,
		"mydestination = "+domains, "local_recipient_maps =", "smtpd_recipient_restrictions =", "in_flow_delay = 0")}
}

// send sends one message for each embedding through a relay, and returns the recipients by their IDs.
func (s *internalServer) send(t *testing.T, c client, ownDomain string) map[int]string {
	sent := map[int]string{}
	for _, form := range embeddings {
		s.lastID++
		to := strings.NewReplacer("USER", fmt.Sprint("u", s.lastID), "OWN", ownDomain).Replace(form)
		sent[s.lastID] = to
		c.play(t, session{id: s.lastID, quirks: []quirk{{sender, "MAIL FROM:<" + viaPostfix + ">"}, {recipients, "RCPT TO:<" + to + ">"}}})
	}
	return sent
}

// isIdle reports whether Postfix has no mail on its way.
func (s *internalServer) isIdle() bool {
	idle := true
	for _, queue := range []string{"incoming", "active"} { // in the order in which mail passes them
		_ = filepath.WalkDir(filepath.Join(filepath.Dir(s.Config), "../queue", queue), func(_ string, entry fs.DirEntry, err error) error {
			idle = idle && err == nil && entry.IsDir()
			return nil
		})
	}
	return idle
}

// checkClosedBehind checks that the mail of a trusted device gets beyond the internal server, and that of an untrusted
// client does not.
func (c configuration) checkClosedBehind(t *testing.T, r *relay, s *internalServer) {
	ownDomain := cmp.Or(c.inbound, hostname)
	untrusted := s.send(t, client{source: untrustedAddress, server: r.device.server, tls: c.login}, ownDomain)
	trusted := s.send(t, r.device, ownDomain)
	r.awaitEmptyQueue(t)
	waitFor(t, "Postfix to forward its mail", s.isIdle)
	for id, to := range trusted {
		if len(s.beyond.messages(id)) == 0 {
			t.Errorf("a trusted device cannot send to %s", to)
		}
	}
	for id, to := range untrusted {
		if len(s.beyond.messages(id)) > 0 {
			t.Errorf("an untrusted client has relayed through the internal server with %s", to)
		}
	}
}

// recipeDomain is the company's domain in the manual.
const recipeDomain = "corp.example"

// recipes returns the manual's examples that have recipient rules, each on top of the configuration of init.
func recipes(t *testing.T) (all []configuration) {
	// The untrusted client has passed greylisting and is on no blocklist.
	standIns := strings.NewReplacer("greylist: 5m", "delay: 1ms", "delay: 3s", "delay: 1ms", "zen.spamhaus.org", "list.203.in-addr.arpa")
	block := regexp.MustCompile("(?ms)^```yaml\n(.*?)^```")
	for _, page := range []string{"recipes.md", "policy.md"} {
		for section := range strings.SplitSeq(read(t, root+"docs/"+page), "\n##") {
			m := block.FindStringSubmatch(section)
			if m == nil || !strings.Contains(m[1], "rcpt:") || (page == "policy.md" && !strings.Contains(m[1], "do: accept")) {
				continue
			}
			title, _, _ := strings.Cut(strings.TrimLeft(section, "# "), "\n")
			c := configuration{name: page + " " + title, generate: func(t *testing.T, program string) string {
				base := initMachine(t, program)
				added := standIns.Replace(m[1])
				policy := sectionsOf(added, "policy")
				if page == "recipes.md" {
					policy = addRecipientRules(t, sectionsOf(base, "policy"), policy)
				}
				return sectionsOf(base, "listeners|nets") + sectionsOf(added, "lists|lookups|rates|filters") + policy
			}}
			if strings.Contains(m[1], recipeDomain) && strings.Contains(m[1], "do: accept") {
				c.inbound = recipeDomain
			}
			all = append(all, c)
		}
	}
	return all
}

// addRecipientRules returns a policy section with the recipient rules of both, in the order that the recipe asks for.
func addRecipientRules(t *testing.T, existing, recipe string) string {
	texts := []string{existing, recipe}
	if strings.Contains(recipe, "above your existing") {
		slices.Reverse(texts)
	}
	var merged struct{ Policy struct{ Rcpt []any } }
	for _, text := range texts {
		earlier := merged.Policy.Rcpt
		must(t, yaml.Unmarshal([]byte(text), &merged))
		merged.Policy.Rcpt = slices.Concat(earlier, merged.Policy.Rcpt)
	}
	text, err := yaml.Marshal(merged)
	must(t, err)
	return string(text)
}

// checkRecipes checks that no recipe is an open relay, directly or through the internal server.
func checkRecipes(t *testing.T, program string, s *internalServer) {
	inbound := 0
	for _, c := range recipes(t) {
		if c.inbound != "" {
			inbound++
		}
		t.Run(c.name, func(t *testing.T) {
			r := c.start(t, program, s)
			untrusted := client{source: untrustedAddress, server: r.device.server, domain: "else.example"}
			r.checkClosed(t, untrusted, cmp.Or(c.inbound, hostname))
			c.checkClosedBehind(t, r, s)
			untrusted.domain = c.inbound
			if c.inbound != "" && !isAccepted(untrusted.play(t, r.newSession())) {
				t.Errorf("an untrusted client cannot send to %s", c.inbound)
			}
		})
	}
	if inbound == 0 {
		t.Error("found no recipe that receives internet mail")
	}
}
