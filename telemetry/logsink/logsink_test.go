package logsink

import (
	"io"
	"net"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"
)

func write(t *testing.T, o Sink, text string) {
	t.Helper()
	if _, err := o.Write([]byte(text)); err != nil {
		t.Fatal(err)
	}
}

func read(t *testing.T, path string) string {
	t.Helper()
	text, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

// TestFileIsReopenedAfterRotation also checks that the old file stays in use if a new one cannot be created.
func TestFileIsReopenedAfterRotation(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "log")
	if err := os.Mkdir(dir, 0o700); err != nil {
		t.Fatal(err)
	}
	path := filepath.Join(dir, "mail.log")
	o, err := Open(path, Options{})
	if err != nil {
		t.Fatal(err)
	}
	move := func(to string) {
		t.Helper()
		if err := os.Rename(path, filepath.Join(dir, to)); err != nil {
			t.Fatal(err)
		}
	}
	write(t, o, "a\n")
	move("1")
	o.Reopen()
	write(t, o, "b\n")
	move("2")
	o.(*fileSink).lastCheck = time.Now().Add(-rotationCheckInterval)
	write(t, o, "c\n")
	if a, b, c := read(t, filepath.Join(dir, "1")), read(t, filepath.Join(dir, "2")), read(t, path); a+b+c != "a\nb\nc\n" {
		t.Errorf("files contain %q, %q, %q; want a, b and c", a, b, c)
	}
	if err := os.Rename(dir, dir+".away"); err != nil {
		t.Fatal(err)
	}
	o.Reopen()
	write(t, o, "d\n")
	if text := read(t, filepath.Join(dir+".away", "mail.log")); text != "c\nd\n" {
		t.Errorf("after the directory was moved the old file contains %q, want c and d", text)
	}
}

func TestStandardErrorReplacesAFileUntilItCanBeOpened(t *testing.T) {
	dir := t.TempDir()
	stderr, err := os.Create(filepath.Join(dir, "stderr"))
	if err != nil {
		t.Fatal(err)
	}
	defer func(original *os.File) { os.Stderr = original }(os.Stderr)
	os.Stderr = stderr
	path := filepath.Join(dir, "later", "mail.log")
	o, err := Open(path, Options{})
	if err != nil || CheckWritable(path) == nil || CheckWritable(dir) == nil {
		t.Fatalf("Open() = %v; want success, and errors from CheckWritable", err)
	}
	write(t, o, "a\n")
	if err := os.Mkdir(filepath.Dir(path), 0o700); err != nil || CheckWritable(path) != nil {
		t.Fatal(err, CheckWritable(path))
	}
	o.Reopen()
	write(t, o, "b\n")
	if early, late := read(t, stderr.Name()), read(t, path); !strings.HasSuffix(early, "can be opened\na\n") || late != "b\n" {
		t.Errorf("standard error has %q and the file %q", early, late)
	}
	if err := stderr.Close(); err != nil {
		t.Error("standard error was closed:", err)
	}
}

// TestNewLogFilesAreGroupReadable also checks that an existing file keeps its mode.
func TestNewLogFilesAreGroupReadable(t *testing.T) {
	defer syscall.Umask(syscall.Umask(0o077))
	dir := t.TempDir()
	created := filepath.Join(dir, "made")
	if err := os.WriteFile(created, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	for path, want := range map[string]os.FileMode{filepath.Join(dir, "new"): 0o640, created: 0o600} {
		if _, err := Open(path, Options{}); err != nil {
			t.Fatal(err)
		}
		info, err := os.Stat(path)
		if err != nil {
			t.Fatal(err)
		}
		if got := info.Mode(); got != want {
			t.Errorf("mode of %s = %v, want %v", path, got, want)
		}
	}
}

// datagrams returns a datagram socket and a function that waits for its next datagram.
func datagrams(t *testing.T, network, address string) (*net.UnixConn, func() string) {
	t.Helper()
	c, err := net.ListenUnixgram(network, &net.UnixAddr{Name: address, Net: network})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = c.Close() })
	return c, func() string {
		t.Helper()
		buf := make([]byte, 4096)
		_ = c.SetReadDeadline(time.Now().Add(time.Minute))
		n, err := c.Read(buf)
		if err != nil {
			t.Fatal(err)
		}
		return string(buf[:n])
	}
}

// socket returns a path that is short enough for a Unix socket.
func socket(t *testing.T) string {
	t.Helper()
	dir, err := os.MkdirTemp("", "log")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = os.RemoveAll(dir) })
	return filepath.Join(dir, "s")
}

// checkPrefixSuffix checks the start and end of a line, ignoring the timestamp between them.
func checkPrefixSuffix(t *testing.T, got, begin, end string) {
	t.Helper()
	if !strings.HasPrefix(got, begin) || !strings.HasSuffix(got, end) {
		t.Errorf("line = %q, want %s … %s", got, begin, end)
	}
}

// TestSyslogFormatsAndReconnects covers a local socket that is recreated, and a TCP server.
func TestSyslogFormatsAndReconnects(t *testing.T) {
	path := socket(t)
	first, next := datagrams(t, "unixgram", path)
	o, err := Open("unix://"+path, Options{Tagged: true})
	if err != nil {
		t.Fatal(err)
	}
	write(t, o, "<4>postfix/smtpd[7]: x: y\n<6>z\n")
	checkPrefixSuffix(t, next(), "<20>", " postfix/smtpd[7]: x: y")
	checkPrefixSuffix(t, next(), "<22>", "]: z")
	_ = first.Close()
	done := make(chan error, 1)
	go func() {
		_, err := o.Write([]byte("<3>later\n"))
		done <- err
	}()
	_ = os.Remove(path)
	_, next = datagrams(t, "unixgram", path)
	checkPrefixSuffix(t, next(), "<19>", ": later")
	if err := <-done; err != nil {
		t.Error(err)
	}

	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = l.Close() }()
	if o, err = Open("tcp://"+l.Addr().String(), Options{Host: "mx1.corp.example"}); err != nil {
		t.Fatal(err)
	}
	write(t, o, "<6>{}\n")
	c, err := l.Accept()
	if err != nil {
		t.Fatal(err)
	}
	_ = o.(*syslogSink).conn.Close()
	text, err := io.ReadAll(c)
	if err != nil {
		t.Fatal(err)
	}
	length, line, _ := strings.Cut(string(text), " ")
	checkPrefixSuffix(t, line, "<22>1 20", " - - {}")
	if !strings.Contains(line, " mx1.corp.example quorumta ") || len(line) < 60 || length != "" && len(length) != 2 {
		t.Errorf("TCP syslog received %q, want an octet-counted RFC 5424 message", text)
	}
}

// TestJournalHasFields checks that each key becomes a field, and that a multi-line value cannot inject fields.
func TestJournalHasFields(t *testing.T) {
	path := socket(t)
	_, next := datagrams(t, "unixgram", path)
	j := &journalSink{socket: path}
	write(t, j, `<4>{"time":"x","level":"WARN","msg":"deferred","id":"06h9","attempt":12345678,"in-doubt":false,"reply":"a\nPRIORITY=0"}`+"\n")
	entry := "\n" + next()
	for _, want := range []string{"PRIORITY=4", "SYSLOG_IDENTIFIER=quorumta", "MESSAGE=deferred", "QUORUMTA_ID=06h9", "QUORUMTA_ATTEMPT=12345678",
		"QUORUMTA_IN_DOUBT=false", "QUORUMTA_REPLY\n\x0c\x00\x00\x00\x00\x00\x00\x00a\nPRIORITY=0"} {
		if !strings.Contains(entry, "\n"+want+"\n") {
			t.Errorf("no %q in %q", want, entry)
		}
	}
	write(t, &journalSink{socket: path, Tagged: true}, "<6>postfix/qmgr[7]: x\n")
	if entry := next(); !strings.Contains(entry, "SYSLOG_IDENTIFIER=postfix/qmgr\nSYSLOG_PID=7\nMESSAGE=x\n") {
		t.Errorf("entry = %q, want the tag as identifier and PID", entry)
	}
}

// TestJournalTruncatesLongLines checks that an oversized line does not block later ones.
func TestJournalTruncatesLongLines(t *testing.T) {
	path := socket(t)
	_, next := datagrams(t, "unixgram", path)
	write(t, &journalSink{socket: path}, `<4>{"msg":"refused","reply":"`+strings.Repeat("a", 1<<20)+"\"}\n<6>{\"msg\":\"next\"}\n")
	if entry := next(); !strings.Contains(entry, "PRIORITY=4\n") || !strings.Contains(entry, `MESSAGE={"msg":"refused"`) {
		t.Errorf("entry = %.200q, want the truncated line as its message", entry)
	}
	if entry := next(); !strings.Contains(entry, "MESSAGE=next\n") {
		t.Errorf("entry = %.200q, want the next line", entry)
	}
}

func TestDestinationNamesAreValidated(t *testing.T) {
	for to, good := range map[string]bool{
		"": true, "stderr": true, "journal": true, "syslog": true, "udp://h:514": true, "tcp://[::1]:514": true, "unix:///dev/log": true, "/x/y": true,
		"file": false, "udp://h": false, "http://h:1": false, "unix://x": false, "tls://h:1": false,
	} {
		if problem := DestinationHint(to); (problem == "") != good {
			t.Errorf("Check(%q) = %q, want valid: %t", to, problem, good)
		}
	}
}

// As io.Writer requires, a failed write reports the bytes that were written, not the lines.
func TestFailedSyslogWriteCountsBytes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		client, server := net.Pipe()
		go func() {
			_, _ = server.Read(make([]byte, 1024))
			_ = server.Close()
		}()
		s := newSyslogSink(Options{}, "unix", filepath.Join(t.TempDir(), "absent"))
		s.conn = client
		if n, err := s.Write([]byte("<6>first\n<6>second\n")); n != len("<6>first\n") || err == nil {
			t.Errorf("Write() = %d, %v; want the length of the first line and an error", n, err)
		}
	})
}
