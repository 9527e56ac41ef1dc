package testcmd

import (
	"crypto/ed25519"
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"go.yaml.in/yaml/v3"

	"quorumta/config"
	"quorumta/config/strict"
	"quorumta/delivery/route"
	"quorumta/mail"
	"quorumta/toolchain/compile"
)

// recipeBase is what the initial setup of the recipes provides.
const recipeBase = `node: n1
hostname: mx1.corp.example
postmaster: ops@corp.example
cluster: {members: {n1: "127.0.0.1:7900"}, tls: {ca: key.pem, cert: key.pem, key: key.pem}}
tls: {cert: key.pem, key: key.pem}
dns: {servers: ["127.0.0.1:9"], zones: {example: {file: zone}, com: {file: zone}}}
nets: {loopback: [127.0.0.0/8], private: [10.0.0.0/8]}
listeners: [{name: mx, address: ":25"}]
policy: {rcpt: [{name: ours, if: 'client.login != "" || client.ip in nets.loopback', do: accept}]}
routers: [{name: internet, mx: {}, ignore_target_hosts: [private]}]
`

// partnerRecipe stands for any router that an administrator adds later.
const partnerRecipe = `routers: [{name: partner, if: rcpt.domain == "partner.example", hosts: [mx.partner.example], tls: verify}]`

// credentialOwners maps each user name in the manual to the hosts that may receive its credentials.
var credentialOwners = map[string][]string{
	"relay@corp.example": {"smtp.isp.example", "smtp.office365.com", "smtp.gmail.com"},
	"SMTP_USER":          {"email-smtp.eu-west-1.amazonaws.com"},
	"news@shop.example":  {"smtp.shop.example"},
}

// sensitive matches the configuration of a credential, a trusted network or a signing rule.
var sensitive = regexp.MustCompile(`auth:|logins:|dkim:|client\.ip in nets`)

// manualRecipes returns the configuration block of each recipe by title, including those on other pages that
// set a credential or a signing rule.
func manualRecipes(t *testing.T) map[string]string {
	t.Helper()
	all := map[string]string{"a partner": partnerRecipe}
	block := regexp.MustCompile("(?ms)^ *```yaml\n(.*?)^ *```")
	for page, wanted := range map[string]string{"recipes.md": ".", "providers.md": "auth:", "transports.md": "auth:", "signing.md": "dkim:"} {
		text, err := os.ReadFile("../../../docs/" + page)
		if err != nil {
			t.Fatal(err)
		}
		for section := range strings.SplitSeq(string(text), "\n##") {
			title, _, _ := strings.Cut(section, "\n")
			if m := block.FindStringSubmatch(section); m != nil && regexp.MustCompile(wanted).MatchString(m[1]) {
				all[page+title] = m[1]
			}
		}
	}
	return all
}

// mergeSections adds the entries of later to first, as an administrator who follows two recipes would. An entry
// of later is left out if first has one of that name.
func mergeSections(first, later map[string]any) {
	for key, value := range later {
		switch own := first[key].(type) {
		case nil:
			first[key] = value
		case map[string]any:
			mergeSections(own, value.(map[string]any))
		case []any:
			for _, entry := range value.([]any) {
				name := entry.(map[string]any)["name"]
				if !slices.ContainsFunc(own, func(x any) bool { return x.(map[string]any)["name"] == name }) {
					own = append(own, entry)
				}
			}
			first[key] = own
		}
	}
}

// combineRecipes returns the configuration that has all of the texts. Routers without a condition go last, since
// they take all mail.
func combineRecipes(t *testing.T, texts ...string) []byte {
	t.Helper()
	all := map[string]any{}
	for _, text := range texts {
		var one map[string]any
		if err := yaml.Unmarshal([]byte(text), &one); err != nil {
			t.Fatal(err)
		}
		mergeSections(all, one)
	}
	rank := func(router any) int {
		if router.(map[string]any)["if"] != nil || strings.Contains(fmt.Sprint(router), "${") {
			return 0
		}
		return 1
	}
	slices.SortStableFunc(all["routers"].([]any), func(a, b any) int { return rank(a) - rank(b) })
	text, err := yaml.Marshal(all)
	if err != nil {
		t.Fatal(err)
	}
	return text
}

// writeRecipeFiles creates the files that the recipes refer to, and returns their directory.
func writeRecipeFiles(t *testing.T) string {
	t.Helper()
	der, err := x509.MarshalPKCS8PrivateKey(ed25519.NewKeyFromSeed(make([]byte, ed25519.SeedSize)))
	if err != nil {
		t.Fatal(err)
	}
	dir, key := t.TempDir(), string(pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: der}))
	if err := os.Mkdir(filepath.Join(dir, "dkim"), 0o700); err != nil {
		t.Fatal(err)
	}
	zone := "@ 60 IN SOA ns hostmaster 1 60 60 60 60\n"
	for name := range strings.FieldsSeq("smtp.isp smtp.shop mail.corp corp mx.slow mx.partner partner else smtp.office365 smtp.gmail email-smtp.eu-west-1.amazonaws") {
		zone += name + " 60 IN A 192.0.2.1\n"
	}
	for name, text := range map[string]string{
		"zone": zone, "ses.password": "sesame\n", "key.pem": key, "dkim/corp.example.pem": key,
		"isp.password": "sesame\n", "microsoft.secret": "sesame\n", "google.json": key,
		"passwords": "ann@corp.example:x\n", "aliases": "info@shop.example ann@else.example\n",
		// The tables also have credentials for a sender without a relay.
		"relays": "@shop.example [smtp.shop.example]:587\n",
		"users":  "@shop.example news@shop.example\n@corp.example news@shop.example\n", "secrets": "* open\n",
	} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	return dir
}

// Each recipe that sets a credential, a trusted network or a signing rule is combined with every other recipe.
func TestRecipesStaySafeWhenCombined(t *testing.T) {
	all, dir := manualRecipes(t), writeRecipeFiles(t)
	titles, path := slices.Sorted(maps.Keys(all)), filepath.Join(dir, "quorumta.yaml")
	seen := map[string]int{}
	for i, a := range titles {
		for _, b := range titles[i+1:] {
			if !sensitive.MatchString(all[a] + all[b]) {
				continue
			}
			orders := [][]string{{all[a], all[b], recipeBase}}
			if both := func(key string) bool { return strings.Contains(all[a], key) && strings.Contains(all[b], key) }; both("routers:") || both("policy:") {
				orders = append(orders, []string{all[b], all[a], recipeBase})
			}
			for _, texts := range orders {
				if err := os.WriteFile(path, combineRecipes(t, texts...), 0o600); err != nil {
					t.Fatal(err)
				}
				for _, problem := range unsafeBehavior(t, path, seen) {
					t.Errorf("%q with %q: %s", a, b, problem)
				}
			}
		}
	}
	for _, want := range []string{"smtp.isp.example", "smtp.shop.example", "smtp.office365.com", "email-smtp.eu-west-1.amazonaws.com", "signed"} {
		if seen[want] == 0 {
			t.Errorf("no combination had a login or signature for %q: %v", want, seen)
		}
	}
}

// unsafeBehavior returns the ways in which a configuration relays for outsiders, signs their mail or leaks
// credentials. It counts the legitimate logins and signatures in seen.
func unsafeBehavior(t *testing.T, path string, seen map[string]int) (problems []string) {
	t.Helper()
	f, err := config.LoadAny(path, "")
	if err != nil {
		return []string{err.Error()}
	}
	problems = strict.Lines(f.Warnings())
	stage, err := compile.Stage(f, f.Policy.RCPT)
	if err != nil {
		t.Fatal(err)
	}
	problems = append(problems, compile.OpenRelayWarnings(f, stage)...)
	sim, err := newSimulator(f, t.Output())
	if err != nil {
		t.Fatal(err)
	}
	defer sim.resolver.Close()
	if sim.outgoingErr != nil {
		t.Fatal(sim.outgoingErr)
	}
	if len(f.DKIM) > 0 && !sim.outgoing.SignsDSN(mail.Address{Local: "MAILER-DAEMON", Domain: "corp.example"}) {
		problems = append(problems, "bounces are not signed")
	}
	for _, client := range []string{"127.0.0.1", "203.0.113.9"} {
		for _, sender := range []string{"ann@corp.example", "news@shop.example"} {
			for _, domain := range []string{"else", "partner", "corp", "slow"} {
				problems = append(problems, unsafeDelivery(t, sim, messageFlags{Sender: sender, Client: client}, "bob@"+domain+".example", seen)...)
			}
		}
	}
	return problems
}

// unsafeDelivery is like unsafeBehavior for one message.
func unsafeDelivery(t *testing.T, sim *simulator, message messageFlags, to string, seen map[string]int) (problems []string) {
	t.Helper()
	rcpt, _ := mail.ParseAddress(to)
	facts, err := message.policyInput(rcpt)
	if err != nil {
		t.Fatal(err)
	}
	q := route.Request{Input: facts}
	if signatures := sim.previewDelivery(t.Context(), q, mail.Handling{}, "smtp", false).Signatures; facts.ClientIP.IsLoopback() {
		seen["signed"] += len(signatures)
	} else if len(signatures) > 0 {
		problems = append(problems, "forged mail from "+message.Sender+" is signed")
	}
	d := sim.table.Route(t.Context(), q)
	targets := []route.Target{d.Target}
	if d.Upstreams != nil {
		targets = d.Upstreams.Targets
	}
	// An operator can also reroute the mail to any host, which uses the default transport.
	targets = append(targets, route.Target{Transport: "smtp", Hosts: []route.Host{{Name: "elsewhere.example", Port: 25}}})
	for _, target := range targets {
		if target, err = sim.tracer.WithEgress(target, facts); err != nil {
			t.Fatal(err)
		}
		for _, h := range target.Hosts {
			if l := target.Egress.LoginFor(h.Name, h.Port); l != nil {
				if seen[h.Name]++; !slices.Contains(credentialOwners[l.User], h.Name) {
					problems = append(problems, h.Name+" receives the credentials of "+l.User)
				}
			}
		}
	}
	return problems
}
