package initcmd

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"net/netip"
	"os"
	"regexp"
	"slices"
	"strings"
	"time"

	"quorumta/cmd/quorumta/cli"
	"quorumta/cmd/quorumta/configcmd"
	"quorumta/config"
	"quorumta/config/value"
	"quorumta/internal/textfile"
	"quorumta/internal/tlsutil"
	"quorumta/node/setup"
)

// buildPlan returns the settings that a new cluster has wherever its files are written. It may prompt for secrets.
func (c *Command) buildPlan(ctx context.Context, s cli.Streams) (p setup.Plan, err error) {
	p = setup.Plan{
		Dir: c.Dir, Domain: c.Domain, Postmaster: c.Postmaster, Signed: c.Signed, Submission: c.Submission,
		Web: c.Web, FallbackQueue: c.FallbackQueue, OpenRelay: c.OpenRelay, Now: time.Now(),
	}
	p.Trust, err = c.parseTrustedNetworks()
	if err != nil {
		return p, err
	}
	p.Smarthost, err = parseSmarthost(s.Err, c.Smarthost)
	if err != nil {
		return p, err
	}
	p.DKIM, err = c.signingKeys(p.Now)
	if err != nil {
		return p, err
	}
	p.Login, err = c.smarthostLogin(ctx, s)
	if err != nil {
		return p, err
	}
	p.AlertWebhookFormat = c.AlertWebhook
	p.AlertWebhookURL, err = c.alertWebhookURL(ctx, s)
	if err != nil || p.Login == nil {
		return p, err
	}
	if warning := value.PasswordWarning(cli.FirstLine(p.Login.Password)); warning != "" {
		fmt.Fprintln(s.Err, "warning:", warning)
	}
	return p, nil
}

// bracketedHost matches Postfix's notation for a host whose MX records are not looked up.
var bracketedHost = regexp.MustCompile(`^\[([^\]:]+)\](:.*)?$`)

// parseSmarthost validates the value of --smarthost, and returns it without Postfix's brackets.
func parseSmarthost(w io.Writer, text string) (string, error) {
	host := text
	if m := bracketedHost.FindStringSubmatch(text); m != nil {
		host = m[1] + m[2]
	}
	if host == "" || config.HasExpression(host) {
		return host, nil
	}
	if err := value.CheckHost(strings.TrimSuffix(host, "/mx")); err != nil {
		return "", cli.UsageError{Text: fmt.Sprintf("--smarthost %s: %v, as in smtp.isp.example:587", text, err)}
	}
	if host != text {
		fmt.Fprintf(w, "--smarthost: using %s; Postfix's brackets are unnecessary, because MX records are looked up only for DOMAIN/mx\n", host)
	}
	return host, nil
}

// smarthostLogin returns the credentials for the smarthost, or nil.
func (c *Command) smarthostLogin(ctx context.Context, s cli.Streams) (*setup.SmarthostLogin, error) {
	if c.SmarthostUser == "" {
		return nil, nil
	}
	if c.SmarthostPasswordFile == "" {
		password, err := cli.ReadSecret(ctx, s.Err, "Password of "+c.SmarthostUser+" at the smarthost")
		if err == nil && strings.TrimSpace(password) == "" {
			err = cli.UsageError{Text: "--smarthost-user needs a password; enter it, or use --smarthost-password-file"}
		}
		return &setup.SmarthostLogin{User: c.SmarthostUser, Password: []byte(password + "\n")}, err
	}
	password, err := os.ReadFile(c.SmarthostPasswordFile)
	if err != nil {
		return nil, fmt.Errorf("--smarthost-password-file: %w", err)
	}
	if strings.TrimSpace(cli.FirstLine(password)) == "" {
		return nil, fmt.Errorf("--smarthost-password-file: the first line of %s is empty", c.SmarthostPasswordFile)
	}
	return &setup.SmarthostLogin{User: c.SmarthostUser, Password: password}, nil
}

// alertWebhookURL returns the URL for --alert-webhook, or "". Its errors never quote the URL.
func (c *Command) alertWebhookURL(ctx context.Context, s cli.Streams) (url string, err error) {
	switch {
	case c.AlertWebhook == "":
		return "", nil
	case strings.Contains(c.AlertWebhookFile, "://"):
		return "", cli.UsageError{Text: "--alert-webhook-file takes the path of a file, not the URL; omit it to enter the URL at a prompt"}
	case c.AlertWebhookFile == "":
		url, err = cli.ReadSecret(ctx, s.Err, "URL of the alert webhook")
	default:
		var content []byte
		content, err = os.ReadFile(c.AlertWebhookFile)
		url = cli.FirstLine(content)
	}
	if err != nil {
		return "", fmt.Errorf("cannot read the URL of the alert webhook: %w", err)
	}
	url = strings.TrimSpace(url)
	if err := config.CheckSecretURL(url); err != nil {
		return "", cli.UsageError{Text: "--alert-webhook: " + err.Error() + "; enter it at the prompt, or use --alert-webhook-file"}
	}
	return url, nil
}

// signingKeys generates a key for each --dkim.
func (c *Command) signingKeys(now time.Time) (keys []setup.SigningKey, err error) {
	for _, text := range c.DKIM {
		k := setup.SigningKey{Selector: setup.DefaultSelector(now)}
		k.Domain, err = setup.ParseSigningDomain(text)
		if err != nil {
			return nil, cli.UsageError{Text: "--dkim: " + err.Error()}
		}
		if slices.ContainsFunc(keys, func(x setup.SigningKey) bool { return x.Domain == k.Domain }) {
			continue
		}
		if err := k.GenerateRSA(); err != nil {
			return nil, err
		}
		keys = append(keys, k)
	}
	return keys, nil
}

// mailCertificate reads the files of --tls-cert and --tls-key, and warns about each of the host names that the
// certificate does not cover. Without them, it returns the result of selfSignedCertificate.
func (c *Command) mailCertificate(w io.Writer, hostnames ...string) (*setup.MailCertificate, error) {
	if c.TLSCert == "" {
		return c.selfSignedCertificate()
	}
	pair, err := textfile.LoadKeyPair(c.TLSCert, c.TLSKey)
	if err != nil {
		return nil, fmt.Errorf("--tls-cert: %w", err)
	}
	if err := tlsutil.CheckValidity(pair.Leaf, time.Now()); err != nil {
		return nil, fmt.Errorf("--tls-cert: %s: %w", c.TLSCert, err)
	}
	for _, name := range hostnames {
		if name != "" && pair.Leaf.VerifyHostname(name) != nil {
			fmt.Fprintf(w, "%s is not valid for %s, so clients must connect by one of its names: %s\n", c.TLSCert, name, strings.Join(pair.Leaf.DNSNames, ", "))
		}
	}
	return setup.NewMailCertificate(pair)
}

// dkimRecords returns the DNS records of the plan's keys, or nil if the keys were not written.
func dkimRecords(p setup.Plan, written bool) (records []string, err error) {
	for i := 0; written && i < len(p.DKIM); i++ {
		record, err := p.DKIM[i].Record()
		if err != nil {
			return nil, err
		}
		records = append(records, record)
	}
	return records, nil
}

// printNextSteps says what remains to be done for alerts, devices, submission and DKIM. records go to out.
func (c *Command) printNextSteps(w, out io.Writer, records []string) {
	const alsoStalled = "a stalled or cut-off node uses that queue even while its peers have a quorum"
	const addChannel = "add a webhook to alerts.channels (see docs/alerts.md, or init --alert-webhook), then run quorumta apply and quorumta test alert"
	switch {
	case c.AlertWebhook != "":
		fmt.Fprintln(w, "once all nodes run, check that alerts arrive with quorumta test alert --all-nodes")
	case c.Postmaster != "":
		fmt.Fprintln(w, "alerts are sent only by mail, so nobody is told while mail cannot leave, as in a smarthost outage;", addChannel)
	default:
		fmt.Fprintln(w, "there is no alert channel, so nobody is told of an outage;", addChannel)
	}
	switch {
	case c.FallbackQueue:
		fmt.Fprintln(w, "--fallback-queue accepts mail from devices that never retry even without a quorum; such mail depends on one disk until it is delivered or quorum returns; "+alsoStalled)
	case len(c.Trust) > 0:
		fmt.Fprintln(w, "devices that never retry, such as scanners, need --fallback-queue to send during an outage of more than 45 s, but such mail then depends on one disk; "+alsoStalled+"; "+
			`to enable it now, add "fallback_queue: trusted" to the listener mx and run quorumta apply`)
	}
	if c.Submission {
		fmt.Fprintln(w, "add the users who may submit mail with quorumta user add NAME; a user whose name is an address can send only from that address")
		fmt.Fprintln(w, "a login is deferred if over 30% of at least 50 recipients fail within an hour, which suggests a stolen password; unblock it with quorumta rate reset NAME")
		fmt.Fprintln(w, "the volume of a login's mail is not limited; to limit it, add a rule to rates (see docs/policy.md)")
	}
	if c.Submission && !c.Signed && c.TLSCert == "" {
		fmt.Fprintln(w, "mail clients will not trust the generated certificate; to avoid their warnings, replace mx.pem and mx.key with a certificate from your CA")
	}
	if len(records) > 0 {
		fmt.Fprintln(w, "publish these DNS records, and check them with quorumta test domain DOMAIN:")
		fmt.Fprintln(out, strings.Join(records, "\n"))
	} else if len(c.DKIM) > 0 {
		fmt.Fprintln(w, "publish the DNS records that quorumta dkim list prints")
	}
}

// certifyJoinedNode makes the cluster's ACME certificate cover a node that has joined, if --letsencrypt asks for it
// and the node is running. Otherwise it explains what is missing.
func (c *Command) certifyJoinedNode(ctx context.Context, w io.Writer, path string) (changed bool, err error) {
	text, _ := textfile.Read(path) // starting the node reports errors
	f, _ := config.DecodeLeniently(nil, text, path, "")
	if f == nil {
		return false, nil
	}
	switch {
	case f.ACME == nil && c.Signed:
		fmt.Fprintln(w, "--letsencrypt has no effect, because the cluster's configuration has no acme section")
	case len(configcmd.UncoveredCertificates(f)) == 0:
		return false, nil
	case c.Signed && c.Dir == "" && cli.HasSystemd():
		if err := c.checkPublicHostnames([]string{f.Hostname}); err != nil {
			return false, err
		}
		if err := configcmd.CertifyHostname(ctx, w, path); err != nil {
			return false, fmt.Errorf("the node is running, but %s was not added to acme.certificates: %w", f.Hostname, err)
		}
		return true, nil
	default:
		fmt.Fprintf(w, "the cluster's ACME certificate is not valid for %s; if clients connect by that name, add it to acme.certificates and run quorumta apply\n", f.Hostname)
	}
	return false, nil
}

// parseTrustedNetworks parses the --trust flags, which name the networks that may relay.
func (c *Command) parseTrustedNetworks() (all []netip.Prefix, err error) {
	for _, t := range c.Trust {
		var prefix value.Prefix
		if err := cmp.Or(prefix.Parse(t), prefix.CheckWhole(t)); err != nil {
			return nil, cli.UsageError{Text: fmt.Sprintf("--trust %s: %v", t, err)}
		}
		all = append(all, netip.Prefix(prefix))
	}
	return all, nil
}
