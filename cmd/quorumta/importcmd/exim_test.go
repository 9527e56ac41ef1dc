package importcmd

import (
	"math/rand/v2"
	"strings"
	"testing"

	"quorumta/internal/testenv"
)

// Generated Exim configurations behave the same after the import.
func TestImportAgreesWithExim(t *testing.T) {
	testenv.RequireProgram(t, "exim4-daemon-light", "exim4")
	isolated(t, func() { runDifferential(t, "exim", "exim.conf", generateExim) })
}

// generateExim composes an Exim configuration and its tables.
func generateExim(r *rand.Rand) generated {
	c := chooser{r}
	list := func(items ...string) string {
		return strings.Join(append(c.subset(2, items...), c.one(items...)), " : ")
	}
	text := "SMARTHOST = smtp.isp.example\n" +
		c.lines(2, "primary_hostname = mail.corp.example", "qualify_domain = corp.example", "daemon_smtp_ports = 25 : 587") +
		"domainlist local_domains = " + list("@", "corp.example", "@/domains", "lsearch;@/domains") + " : corp.example\n" +
		"domainlist relay_domains = " +
		list("branch.example", "*.branch.example", "!sub.branch.example", "*branch.example", "partial-lsearch;@/routes") + "\n" +
		"hostlist relay_hosts = " + list("localhost", "10.1.0.1/16", "!10.1.255.0/24", "@/hosts", "*.friend.example", "net-iplsearch;@/nets") + "\n" +
		"acl_smtp_rcpt = rcpt\n" + c.lines(1, "acl_smtp_mail = mail") +
		"begin acl\nmail:\n  deny senders = " + list("*@spam.example", "@/senders") + "\n  accept\nrcpt:\n  accept hosts = :\n" + generateStatements(c, list) +
		"begin routers\n" + generateRouters(c) + `begin transports
smtp:
  driver = smtp
submit:
  driver = smtp
  port = 587
inside:
  driver = smtp
  hosts = 10.0.0.8
mailbox:
  driver = appendfile
  file = /var/mail/$local_part_data
begin retry
* * F,4d,1h
` + c.lines(1, "begin rewrite\n"+c.one("*@old.example $1@corp.example F", "*@*.old.example $1@$2.example Ff", `\N^(a.*)@old\.\N $1@public.example F`,
		"*@+local_domains ${lookup{$local_part}lsearch{@/senders.map}{$value}fail} F", "*-user@old.example $1@corp.example T"))
	// Exim verifies a sender after rewriting it.
	rewritten := excuse{"verify = sender: .*rewrite rules", func(p probeResult) bool {
		return strings.Contains(p.Sender, "old.example") || strings.HasPrefix(p.Sender, "ann@")
	}}
	// The catch-all entry for shop.example leads back to itself if its target keeps the domain.
	loops := strings.Contains(text, "qualify_preserve_domain") || strings.Contains(text, "qualify_domain = $domain")
	looped := excuse{"^alias loops", func(p probeResult) bool {
		return loops && strings.HasSuffix(p.Recipient, "@shop.example") && strings.HasPrefix(p.before.Reply, "5") && p.after.String() == "accepted (bounced)"
	}}
	// A list that ends with a negated item matches everything else. If relay_domains has no subdomain, the second
	// route of router listed is unreachable.
	const defects = openRelayPattern + "|router listed2 is never used"
	return generated{excuses: []excuse{rewritten, looped}, defect: defects, files: map[string]string{
		"exim.conf":   text,
		"domains":     c.lines(2, "shop.example", "*.shop.example", "# none"),
		"hosts":       c.lines(2, "192.168.7.1/24", "!192.168.7.255", "172.16.0.9 # printer"),
		"nets":        "192.168.9.0/24: office\n",
		"senders":     c.lines(2, "ann@spam.example", "*@junk.example", "junk.example", `^unlisted.*@sub\.`, "!ann@junk.example"),
		"senders.map": "ann: ann.lee@public.example\n",
		"aliases": c.lines(3, "ann: ann@home.example", "staff: root, ben@branch.example",
			"gone: :fail: No longer here", "quiet: :blackhole:", "root: admin@home.example", "later: :defer: Moving"),
		"virtual": c.lines(2, "info@shop.example: ann@home.example", "*@shop.example: root", "ben@corp.example: staff"),
		"routes":  c.lines(2, "branch.example: 10.0.0.5", "*.branch.example: hub.corp.example::2525", "partner.example: 10.0.0.6:10.0.0.7"),
	}}
}

// generateStatements composes the statements of an RCPT ACL.
func generateStatements(c chooser, list func(...string) string) string {
	return c.lines(3,
		"  deny senders = "+list("*@spam.example", "@/senders", "*.junk.example", "*-user@*", "lsearch*@;@/virtual", "!ann@spam.example"),
		"  deny local_parts = "+list("ben", "*-user", "^.*[+]")+"\n       domains = "+c.one("+local_domains", "!+local_domains"),
		"  defer hosts = 203.0.113.0/24\n        !recipients = *@corp.example",
		"  deny senders = :\n       domains = +relay_domains",
		"  deny dnslists = bl.example\n       message = 203.0.113.66 is listed",
		"  discard sender_domains = junk.example",
		"  accept condition = ${if "+
			c.one("eq{$sender_helo_name}{workstation}", `match{$local_part}{\N^an\N}`, "match_domain{$sender_address_domain}{+relay_domains}")+
			"}\n         domains = +local_domains",
		"  require verify = sender",
	) + "  accept hosts = +relay_hosts\n" + c.lines(1, "         control = submission") + c.one(
		"  require domains = +local_domains : +relay_domains\n  require verify = recipient\n  accept\n",
		"  accept domains = +local_domains\n         endpass\n         verify = recipient\n  accept domains = +relay_domains\n",
		"  deny !domains = +local_domains : +relay_domains\n  deny !verify = recipient\n  accept\n",
		"  accept domains = +local_domains\n         verify = recipient\n  deny\n")
}

// generateRouters composes the routers.
func generateRouters(c chooser) string {
	more := func() string { return c.one("", "\n  no_more", "\n  more = no") }
	return c.lines(3,
		"virtual:\n  driver = redirect\n  data = ${lookup{$local_part@$domain}lsearch*@{@/virtual}}"+
			c.one("", "\n  qualify_preserve_domain", "\n  qualify_domain = $domain"),
		"hubs:\n  driver = manualroute\n  route_data = ${lookup{$domain}"+
			c.one("lsearch", "partial-lsearch")+"{@/routes}}\n  transport = "+c.one("smtp", "submit"),
		"listed:\n  driver = manualroute\n  domains = +relay_domains\n  route_list = branch.example 10.0.0.5 ; *.branch.example hub.corp.example::26 byname\n  transport = smtp"+more(),
		"archive:\n  driver = redirect\n  domains = partner.example\n  data = archive@vault.example\n  unseen = yes",
		"inside:\n  driver = accept\n  local_parts = ben : *-user\n  domains = +local_domains\n  transport = inside",
	) + c.one(
		"internet:\n  driver = dnslookup\n  domains = ! +local_domains\n  transport = smtp",
		"smarthost:\n  driver = manualroute\n  domains = !+local_domains\n  route_list = * SMARTHOST\n  transport = "+c.one("smtp", "submit"),
		".ifdef SMARTHOST\nsmarthost:\n  driver = manualroute\n  domains = !+local_domains\n  route_data = SMARTHOST::2525\n  transport = smtp\n.endif",
	) + more() + "\naliases:\n  driver = redirect\n  allow_fail\n  allow_defer\n  data = ${lookup{$local_part}lsearch{@/aliases}}\n" +
		c.lines(1, "  local_part_suffix = +*\n  local_part_suffix_optional") +
		"accounts:\n  driver = accept\n  " + c.one("check_local_user", "check_local_user = yes") + "\n  transport = mailbox\n"
}
