package login

import (
	"bufio"
	"context"
	"encoding/base64"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"quorumta/internal/testenv"
)

// listen hands each connection to a function, until the test ends.
func listen(t *testing.T, serve func(net.Conn)) string {
	t.Helper()
	dir, err := os.MkdirTemp("", "login") // socket paths must be short
	if err != nil {
		t.Fatal(err)
	}
	path := filepath.Join(dir, "socket")
	l, err := net.Listen("unix", path)
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(context.Background())
	var serving sync.WaitGroup
	serving.Go(func() {
		for {
			c, err := l.Accept()
			if err != nil {
				return
			}
			context.AfterFunc(ctx, func() { _ = c.Close() })
			serving.Go(func() { defer func() { _ = c.Close() }(); serve(c) })
		}
	})
	t.Cleanup(func() { _ = l.Close(); cancel(); serving.Wait(); _ = os.RemoveAll(dir) })
	return path
}

func silent(c net.Conn) { _, _ = io.Copy(io.Discard, c) }

const greeting = "VERSION\t1\t2\nMECH\tPLAIN\tplaintext\nSPID\t1\nCUID\t1\nCOOKIE\t00\nDONE\n"

// dovecot is a fake Dovecot auth server. It ignores the user "slow", disconnects on "bye", and answers two
// "pair" users in reverse order.
func dovecot(c net.Conn) {
	_, _ = io.WriteString(c, greeting)
	var results []string
	for lines := bufio.NewScanner(c); lines.Scan(); {
		fields := strings.Split(lines.Text(), "\t")
		if fields[0] != "AUTH" {
			continue
		}
		credentials, _ := base64.StdEncoding.DecodeString(strings.TrimPrefix(fields[len(fields)-1], "resp="))
		who := strings.Split(string(credentials), "\x00")
		response := "FAIL\t" + fields[1] + "\tuser=" + who[1]
		switch {
		case who[1] == "bye":
			return
		case who[1] == "slow":
			continue
		case who[1] == "temporary":
			response += "\ttemp"
		case who[1] == "newer":
			response += "\tcode=temp_fail"
		case who[1] == "mechanism":
			response += "\tcode=mech_invalid"
		case who[1] == "barred":
			response = "OK\t" + fields[1] + "\tuser=barred\tnologin\treason=suspended"
		case who[1] == "proxied":
			response = "OK\t" + fields[1] + "\tuser=proxied\tnologin\tproxy\thost=192.0.2.1"
		case who[2] == "secret" && strings.Contains(lines.Text(), "\trip=192.0.2.7\t"):
			response = "OK\t" + fields[1] + "\tuser=" + who[1] + "@corp.example"
		}
		if results = append([]string{response}, results...); len(results) == 2 || !strings.HasPrefix(who[1], "pair") {
			_, _ = io.WriteString(c, strings.Join(results, "\n")+"\n")
			results = nil
		}
	}
}

func tryLogin(t *testing.T, b Backend, login, password string, timeout time.Duration) (Result, error) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), timeout)
	defer cancel()
	return b.Check(ctx, Attempt{Login: login, Password: password, Client: client})
}

func TestDovecot(t *testing.T) {
	d := NewDovecot([]string{"/nonexistent/auth", listen(t, dovecot)})
	defer func() { _ = d.Close() }()
	expect := func(login, password, want string, fails bool) {
		t.Helper()
		got, err := tryLogin(t, d, login, password, 20*time.Second)
		if got.Login != want || (err != nil) != fails {
			t.Errorf("Check(%s) = %+v, %v; want login %q, error %t", login, got, err, want, fails)
		}
		if err != nil && strings.Contains(err.Error(), password) {
			t.Errorf("the error contains the password: %v", err)
		}
	}
	expect("ann", "secret", "ann@corp.example", false)
	expect("ann", "wrong", "", false)
	expect("temporary", "secret", "", true)
	expect("newer", "secret", "", true)
	expect("mechanism", "secret", "", true)
	expect("barred", "secret", "", false)
	expect("proxied", "secret", "proxied", false)
	expect("bye", "secret", "", true)
	expect("ann", "secret", "ann@corp.example", false) // over a new connection
	var checkCtx sync.WaitGroup
	checkCtx.Go(func() { _, _ = tryLogin(t, d, "slow", "x", time.Second) })
	for _, login := range []string{"pair1", "pair2"} { // each waits for the other
		checkCtx.Go(func() { expect(login, "secret", login+"@corp.example", false) })
	}
	checkCtx.Wait()
}

// A server that hangs, disconnects or speaks another protocol causes a timely error.
func TestBrokenBackendsReturnErrors(t *testing.T) {
	hangUp := func(c net.Conn) { _, _ = c.Read(make([]byte, 1)) }
	half := func(text string) func(net.Conn) {
		return func(c net.Conn) { _, _ = io.WriteString(c, text); _, _ = c.Read(make([]byte, 1)) }
	}
	deaf := func(c net.Conn) { _, _ = io.WriteString(c, greeting); silent(c) }
	for name, b := range map[string]Backend{
		"dovecot dead": NewDovecot([]string{"/nonexistent/auth"}), "dovecot hangs": NewDovecot([]string{listen(t, silent)}),
		"dovecot hangs up":       NewDovecot([]string{listen(t, hangUp)}),
		"dovecot greets in part": NewDovecot([]string{listen(t, half(greeting[:20]))}), "dovecot is deaf": NewDovecot([]string{listen(t, deaf)}),
		"dovecot is another":    NewDovecot([]string{listen(t, half("VERSION\t2\t0\nDONE\n"))}),
		"dovecot without PLAIN": NewDovecot([]string{listen(t, half("VERSION\t1\t0\nMECH\tLOGIN\nDONE\n"))}),
		"saslauthd dead":        NewSaslauthd("/nonexistent/mux"), "saslauthd hangs": NewSaslauthd(listen(t, silent)),
		"saslauthd hangs up":        NewSaslauthd(listen(t, hangUp)),
		"saslauthd answers in part": NewSaslauthd(listen(t, half("\x00\x02O"))), "saslauthd is another": NewSaslauthd(listen(t, half("\x00\x02hi"))),
		"command dead": command("/nonexistent/check"), "command hangs": command("/bin/sh", "-c", "sleep 100 & wait"),
		"command fails": command("/bin/sh", "-c", "exit 2"), "command is killed": command("/bin/sh", "-c", "kill -9 $$"),
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			defer func() { _ = b.Close() }()
			var checkCtx sync.WaitGroup
			start := time.Now()
			for range 4 {
				checkCtx.Go(func() {
					got, err := tryLogin(t, b, "ann", "secret", time.Second)
					if err == nil || got.Login != "" || strings.Contains(err.Error(), "secret") {
						t.Errorf("Check() = %+v, %v; want an error that omits the password", got, err)
					}
				})
			}
			checkCtx.Wait()
			if elapsed := time.Since(start); elapsed > 20*time.Second {
				t.Errorf("the checks took %v, want at most 20s", elapsed)
			}
		})
	}
}

func command(line ...string) *Command {
	return NewCommand(line, func(cmd *exec.Cmd) error {
		cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true}
		return cmd.Start()
	})
}

func TestCommand(t *testing.T) {
	b := command("/bin/sh", "-c", `IFS= read -r login; IFS= read -r password; echo "$password"; [ "$1 $login $password $CLIENT_ADDRESS" = '$(x) ann a"\b  192.0.2.7' ]`, "sh", "$(x)")
	for password, want := range map[string]string{`a"\b `: "ann", "wrong": "", "a\nb": ""} {
		if got, err := tryLogin(t, b, "ann", password, 20*time.Second); err != nil || got.Login != want {
			t.Errorf("Check() with password %q = %+v, %v; want login %q", password, got, err, want)
		}
	}
}

// saslauthd responses about an unavailable server are errors, not rejections. The table lists all of its
// responses.
func TestSaslauthdTemporaryFailuresAreErrors(t *testing.T) {
	for response, fails := range map[string]bool{
		"NO": false, "NO Incorrect password": false, "NO Invalid username": false, "NO PAM auth error": false,
		"NO PAM acct error": false, "NO Account expired": false, "NO Password expired": false,
		"NO krb5_get_init_creds_password failed": false, "NO remote server rejected your credentials": false,
		"NO [ALERT] Couldn't contact remote authentication server": true, "NO [ALERT] The remote authentication server is currently unavailable": true,
		"NO [ALERT] Unexpected response from remote authentication server": true,
		"NO [ALERT] saslauthd internal error":                              true, "NO saslauthd internal error": true,
		"NO internal mechanism failure": true, "NO PAM start error": true, "NO krb5_verify_init_creds failed": true,
		"NO Username lookup failure: Input/output error": true, "NO Insufficient permission to access NIS authentication database (saslauthd)": true,
	} {
		b := NewSaslauthd(listen(t, func(c net.Conn) {
			_, _ = c.Read(make([]byte, 1000))
			_, _ = c.Write(append([]byte{0, byte(len(response))}, response...))
		}))
		if got, err := tryLogin(t, b, "ann", "secret", 20*time.Second); got.Login != "" || (err != nil) != fails {
			t.Errorf("response %q: Check() = %+v, %v; want no login, error %t", response, got, err, fails)
		}
	}
}

// A real saslauthd checks passwords against a fake IMAP server.
func TestSaslauthd(t *testing.T) {
	program := testenv.RequireProgram(t, "sasl2-bin", "saslauthd")
	imap, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	var serving sync.WaitGroup
	serving.Go(func() {
		for {
			c, err := imap.Accept()
			if err != nil {
				return
			}
			serving.Go(func() { mailbox(c) })
		}
	})
	dir, err := os.MkdirTemp("", "sasl")
	if err != nil {
		t.Fatal(err)
	}
	_, port, _ := net.SplitHostPort(imap.Addr().String())
	cmd := exec.Command(program, "-d", "-n", "1", "-r", "-a", "rimap", "-O", "127.0.0.1/"+port, "-m", dir)
	cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true} // on SIGTERM it signals its whole process group
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		_ = cmd.Process.Kill()
		_ = cmd.Wait()
		_ = imap.Close()
		serving.Wait()
		_ = os.RemoveAll(dir)
	})
	b := NewSaslauthd(filepath.Join(dir, "mux"))
	got, err := tryLogin(t, b, "ann@corp.example", "secret", 5*time.Second)
	for start := time.Now(); err != nil && time.Since(start) < 20*time.Second; got, err = tryLogin(t, b, "ann@corp.example", "secret", 5*time.Second) {
		time.Sleep(20 * time.Millisecond) // it is not listening yet
	}
	if err != nil || got.Login != "ann@corp.example" {
		t.Fatalf("Check() = %+v, %v; want ann@corp.example", got, err)
	}
	if got, err := tryLogin(t, b, "ann@corp.example", "wrong", 20*time.Second); err != nil || got.Login != "" {
		t.Errorf("Check() with a wrong password = %+v, %v; want a rejection", got, err)
	}
}

// mailbox is an IMAP server of one user.
func mailbox(c net.Conn) {
	defer func() { _ = c.Close() }()
	_, _ = io.WriteString(c, "* OK ready\r\n")
	for lines := bufio.NewScanner(c); lines.Scan(); {
		tag, probe, _ := strings.Cut(lines.Text(), " ")
		response := "NO wrong"
		if strings.Contains(probe, "ann@corp.example") && strings.Contains(probe, "secret") || !strings.HasPrefix(strings.ToUpper(probe), "LOGIN") {
			response = "OK done"
		}
		_, _ = fmt.Fprintf(c, "%s %s\r\n", tag, response)
	}
}
