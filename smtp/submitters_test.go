package smtp_test

import (
	"crypto/tls"
	"net"
	netsmtp "net/smtp"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"quorumta/internal/testenv"
	"quorumta/smtp/smtptest"
)

const pythonClient = `
import smtplib, ssl, sys
with smtplib.SMTP("localhost", int(sys.argv[1])) as c:
    c.starttls(context=ssl.create_default_context(cafile=sys.argv[2]))
    c.login("ann@example.net", "sesame")
    c.sendmail("ann@example.net", ["b@example.org"], open(sys.argv[3]).read())
`

const phpClient = `
require "libphp-phpmailer/autoload.php";
$m = new PHPMailer\PHPMailer\PHPMailer(true);
$m->isSMTP();
[$m->Host, $m->Port, $m->SMTPSecure, $m->SMTPAuth] = ["localhost", $argv[1], "tls", true];
[$m->Username, $m->Password] = ["ann@example.net", "sesame"];
$m->SMTPOptions = ["ssl" => ["cafile" => $argv[2]]];
$m->setFrom("ann@example.net");
$m->addAddress("b@example.org");
[$m->Subject, $m->Body] = ["hello", "hello"];
$m->send();
`

const nodeClient = `
const [, port, ca] = process.argv
require("nodemailer").createTransport({
	host: "localhost", port, requireTLS: true, tls: {ca: require("fs").readFileSync(ca)},
	auth: {user: "ann@example.net", pass: "sesame"},
}).sendMail({from: "ann@example.net", to: "b@example.org", subject: "hello", text: "hello"})
`

const (
	// letter is the message that most clients send.
	letter = "From: ann@example.net\nTo: b@example.org\nSubject: hello\n\nhello\n"
	// The sender is ann and the recipient is ben.
	ann, ben = "ann@example.net", "b@example.org"
)

// Common mail clients verify our certificate, authenticate and send.
func TestClientsLogIn(t *testing.T) {
	cert, key := smtptest.WriteKeyPair(t, "localhost")
	file := filepath.Join(t.TempDir(), "letter")
	if err := os.WriteFile(file, []byte(letter), 0o600); err != nil {
		t.Fatal(err)
	}
	for name, x := range map[string]struct {
		debian string
		try    []string
		args   func(starttls, implicit string) []string
	}{
		"swaks": {"swaks", nil, func(port, _ string) []string {
			return []string{
				"--server", "localhost", "--port", port, "--tls", "--tls-verify", "--tls-ca-path", cert,
				"--auth", "LOGIN", "--auth-user", ann, "--auth-password", "sesame", "--from", ann, "--to", ben, "--data", "@" + file,
			}
		}},
		"msmtp": {"msmtp", nil, func(port, _ string) []string {
			return []string{
				"--file=/dev/null", "--host=localhost", "--port=" + port, "--tls=on", "--tls-trust-file=" + cert,
				"--auth=plain", "--user=" + ann, "--passwordeval=echo sesame", "--from=" + ann, "--", ben,
			}
		}},
		"curl": {"curl", nil, func(_, port string) []string {
			return []string{
				"-sS", "--url", "smtps://localhost:" + port, "--cacert", cert,
				"--user", ann + ":sesame", "--mail-from", ann, "--mail-rcpt", ben, "--crlf", "--upload-file", file,
			}
		}},
		"openssl": {"openssl", nil, func(port, _ string) []string {
			return []string{"s_client", "-quiet", "-crlf", "-starttls", "smtp", "-connect", "localhost:" + port, "-CAfile", cert, "-verify_return_error"}
		}},
		"python3": {"python3", nil, func(port, _ string) []string { return []string{"-c", pythonClient, port, cert, file} }},
		"php": {"libphp-phpmailer or php-cli", []string{"-r", `require "libphp-phpmailer/autoload.php";`}, func(port, _ string) []string {
			return []string{"-r", phpClient, "--", port, cert}
		}},
	} {
		t.Run(name, func(t *testing.T) {
			program := testenv.RequireProgram(t, x.debian, name, x.try...)
			checkClientLogin(t, cert, key, func(starttls, implicit string) *exec.Cmd {
				cmd := exec.CommandContext(t.Context(), program, x.args(starttls, implicit)...)
				cmd.Stdin = strings.NewReader(letter)
				if name == "openssl" { // the SMTP commands are scripted
					cmd.Stdin = strings.NewReader("EHLO x\n" + plain(ann, "sesame") + "\nMAIL FROM:<" +
						ann + ">\nRCPT TO:<" + ben + ">\nDATA\n" + letter + ".\nQUIT\n")
				}
				return cmd
			})
		})
	}
}

// nodemailer comes from npm, because Debian has no package for it.
func TestNodemailerLogsIn(t *testing.T) {
	modules := testenv.InstallNPMPackage(t, "nodemailer@11")
	cert, key := smtptest.WriteKeyPair(t, "localhost")
	checkClientLogin(t, cert, key, func(port, _ string) *exec.Cmd {
		cmd := exec.CommandContext(t.Context(), "node", "-e", nodeClient, port, cert)
		cmd.Env = append(os.Environ(), "NODE_PATH="+modules)
		return cmd
	})
}

// checkClientLogin runs a client that sends letter to a server with a certificate.
func checkClientLogin(t *testing.T, cert, key string, client func(starttls, implicit string) *exec.Cmd) {
	t.Helper()
	pair, err := tls.LoadX509KeyPair(cert, key)
	if err != nil {
		t.Fatal(err)
	}
	h := withLoginsOver(t, fakeLogins{}, &tls.Config{Certificates: []tls.Certificate{pair}})
	var ports []string
	for _, a := range h.server.Addresses() {
		_, port, _ := net.SplitHostPort(a.String())
		ports = append(ports, port)
	}
	if out, err := client(ports[0], ports[1]).CombinedOutput(); err != nil {
		t.Fatalf("client failed: %v\n%s", err, out)
	}
	h.checkSubmitted(ann)
}

// checkSubmitted checks the one message that has arrived.
func (h *testServer) checkSubmitted(by string) {
	h.t.Helper()
	id := h.await(1)[0]
	if a := h.accepted(id); a.Client.Login != by || !strings.HasSuffix(a.Client.Protocol, "SMTPSA") {
		h.t.Errorf("Client = %+v, want the client's login with SMTPSA", a.Client)
	}
	if _, content := h.message(id); !strings.Contains(content, "\r\n\r\nhello\r\n") {
		h.t.Errorf("content = %q, want the body hello", content)
	}
}

func TestPostfixAndEximRelayWithLogin(t *testing.T) {
	for name, start := range map[string]func(*testing.T, string) *smtptest.ExternalServer{
		"Postfix": func(t *testing.T, relay string) *smtptest.ExternalServer {
			return smtptest.StartPostfix(t, relay, "smtp_sasl_auth_enable = yes", "smtp_sasl_password_maps = static:ann@them.example:sesame",
				"smtp_sasl_security_options = noanonymous", "smtp_tls_security_level = encrypt")
		},
		"Exim": func(t *testing.T, relay string) *smtptest.ExternalServer {
			return smtptest.StartExim(t, relay, "", "plain:\n  driver = plaintext\n  public_name = PLAIN\n  client_send = ^ann@them.example^sesame\n")
		},
	} {
		t.Run(name, func(t *testing.T) {
			h := withLogins(t, fakeLogins{})
			peer := start(t, h.address())
			if err := netsmtp.SendMail(peer.Address, nil, "ann@them.example", []string{"b@example.org"},
				[]byte(strings.ReplaceAll(strings.ReplaceAll(letter, "@example.net", "@them.example"), "\n", "\r\n"))); err != nil {
				t.Fatal(err)
			}
			h.checkSubmitted("ann@them.example")
		})
	}
}
