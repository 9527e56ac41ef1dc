package migrate

import (
	"bytes"
	"compress/gzip"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/klauspost/compress/zstd"
	"github.com/ulikunitz/xz"

	"quorumta/internal/testenv"
)

// lines holds log lines of the three MTAs in their native, syslog and journald formats.
const lines = `Dec 21 10:00:01 hub postfix/smtpd[11]: 4XyZ12abc: client=mx.a.test[203.0.113.9]
Dec 21 10:00:01 hub postfix/smtpd[11]: 4XyZ12abc: reject: RCPT from mx.a.test[203.0.113.9]: 550 5.1.1 <no@ours.test>: Recipient address rejected: User unknown; from=<joe@a.test> to=<no@ours.test> proto=ESMTP helo=<mx>
Dec 21 10:00:01 hub postfix/qmgr[12]: 4XyZ12abc: from=<joe@a.test>, size=900, nrcpt=2 (queue active)
Dec 21 10:00:02 hub postfix/smtp[13]: 4XyZ12abc: to=<ann@home.test>, orig_to=<info@ours.test>, relay=isp.test[192.0.2.1]:25, delay=1, dsn=2.0.0, status=sent (250 ok)
2026-12-21T10:00:02.123456+01:00 hub postfix/lmtp[14]: 4XyZ12abc: to=<ben@ours.test>, relay=box[/run/lmtp], delay=1, dsn=5.1.1, status=bounced (550 no)
Dec 21 10:00:02 hub postfix/qmgr[12]: 4XyZ12abc: removed
Dec 21 10:00:03 hub postfix/submission/smtpd[15]: 4XyZ13abc: client=unknown[10.0.0.7], sasl_method=PLAIN, sasl_username=ann
Dec 21 10:00:03 hub postfix/qmgr[12]: 4XyZ13abc: from=<ann@ours.test>, size=900, nrcpt=3 (queue active)
Dec 21 10:00:03 hub postfix/smtp[13]: 4XyZ13abc: to=<x@far.test>, relay=none, delay=1, dsn=4.4.1, status=deferred (connect timed out)
Dec 21 10:00:03 hub postfix/local[13]: 4XyZ13abc: to=<root@hub.test>, relay=local, delay=1, dsn=2.0.0, status=sent (forwarded as 4XyZ14abc)
Dec 21 10:00:03 hub postfix/error[13]: 4XyZ13abc: to=<old@ours.test>, relay=none, delay=1, dsn=5.1.1, status=bounced (gone)
Dec 21 10:00:04 hub postfix/smtpd[11]: NOQUEUE: reject: RCPT from unknown[203.0.113.7]: 554 5.7.1 <x@far.test>: Relay access denied; from=<a@b.test> to=<x@far.test> proto=ESMTP helo=<pc>
Dec 21 10:00:04 hub postfix/postscreen[11]: NOQUEUE: reject: RCPT from [203.0.113.7]:40000: 550 5.7.1 Service unavailable; client [203.0.113.7] blocked using bl.test; from=<a@b.test>, to=<ann@ours.test>, proto=ESMTP, helo=<pc>
Dec 21 10:00:04 hub postfix/smtpd[11]: NOQUEUE: reject: MAIL from mx.a.test[203.0.113.9]: 552 5.3.4 Message size exceeds fixed limit; proto=ESMTP helo=<mx>
Dec 21 10:00:05 hub postfix/smtp[13]: 3AbC99abc: to=<late@far.test>, relay=isp.test[192.0.2.1]:25, delay=90000, dsn=2.0.0, status=sent (250 ok)
2026-12-21 10:00:05 1vXabc-0000AB-1C <= joe@a.test H=mx.a.test (mx) [203.0.113.9] P=esmtps X=TLS1.3:AES:256 S=900 id=x@y
2026-12-21 10:00:06 1vXabc-0000AB-1C => ann@home.test <info@ours.test> R=smarthost T=remote_smtp H=postfix.test [192.0.2.1] C="250 ok"
2026-12-21 10:00:06 1vXabc-0000AB-1C -> ben <ben@ours.test> R=local_user T=mail_spool
2026-12-21 10:00:06 1vXabc-0000AB-1C ** no@ours.test: Unrouteable address
2026-12-21 10:00:06 1vXabc-0000AB-1C Completed
2026-12-21 10:00:07 H=(pc) [203.0.113.7] F=<a@b.test> rejected RCPT <x@far.test>: relay not permitted
2026-12-21 10:00:07 H=(pc) [203.0.113.7] rejected MAIL <a@b.test>: we know you
Dec 21 10:00:07 hub exim[30]: 2026-12-21 10:00:07 H=(pc) [203.0.113.7] F=<a@b.test> temporarily rejected RCPT <y@far.test>: later
<22>1 2026-12-21T10:00:07.5Z hub exim 30 - - H=(pc) [203.0.113.7] F=<a@b.test> rejected RCPT <z@far.test>: relay not permitted
Dec 21 10:00:08 hub sendmail[21]: 5BL9abcd001234: from=<joe@a.test>, size=900, class=0, nrcpts=1, proto=ESMTP, daemon=MTA, relay=mx.a.test [203.0.113.9]
Dec 21 10:00:09 hub sendmail[22]: 5BL9abcd001234: to=<ann@home.test>,<ben@home.test>, delay=00:00:01, mailer=relay, pri=12, relay=isp.test. [192.0.2.1], dsn=2.0.0, stat=Sent (ok)
Dec 21 10:00:09 hub sendmail[23]: 5BL9abcd001235: ruleset=check_rcpt, arg1=<x@far.test>, relay=pc.b.test [203.0.113.7], reject=550 5.7.1 <x@far.test>... Relaying denied
__REALTIME_TIMESTAMP=1797847210000000
PRIORITY=6
MESSAGE=NOQUEUE: reject: RCPT from unknown[203.0.113.7]: 554 5.7.1 <j@far.test>: Relay access denied; from=<a@b.test> to=<j@far.test> proto=ESMTP helo=<pc>
SYSLOG_IDENTIFIER=postfix/smtpd

`

// want is the expected summary of lines.
const want = `203.0.113.9/mx.a.test/mx/ joe@a.test>no@ours.test(no@ours.test) refused 550
203.0.113.9/mx.a.test// joe@a.test>ann@home.test(info@ours.test) at isp.test:25
203.0.113.9/mx.a.test// joe@a.test>ben@ours.test(ben@ours.test) at : failed
message of 2
10.0.0.7///ann ann@ours.test>x@far.test(x@far.test) at : waits
10.0.0.7///ann ann@ours.test>old@ours.test(old@ours.test) at : failed unknown
203.0.113.7//pc/ a@b.test>x@far.test(x@far.test) refused 554
203.0.113.7//pc/ a@b.test>ann@ours.test(ann@ours.test) refused 550
203.0.113.9/mx.a.test/mx/ joe@a.test>ann@home.test(info@ours.test) at postfix.test:
203.0.113.9/mx.a.test/mx/ joe@a.test>ben(ben@ours.test) at :
203.0.113.9/mx.a.test/mx/ joe@a.test>no@ours.test(no@ours.test) at : failed unknown
message of 3
203.0.113.7//pc/ a@b.test>x@far.test(x@far.test) refused 550
203.0.113.7//pc/ a@b.test>() refused 550
203.0.113.7//pc/ a@b.test>y@far.test(y@far.test) refused 451
203.0.113.7//pc/ a@b.test>z@far.test(z@far.test) refused 550
203.0.113.9/mx.a.test// joe@a.test>ann@home.test(ann@home.test) at isp.test:
203.0.113.9/mx.a.test// joe@a.test>ben@home.test(ben@home.test) at isp.test:
203.0.113.7/pc.b.test// >x@far.test(x@far.test) refused 550
203.0.113.7//pc/ a@b.test>j@far.test(j@far.test) refused 554
1 headless
`

// summary passes text to ReadLogs as a log file and returns one line for each visitor call.
func summary(t *testing.T, text []byte) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "mail.log.1")
	if err := os.WriteFile(path, text, 0o600); err != nil {
		t.Fatal(err)
	}
	var b strings.Builder
	v := LogVisitor{Recipient: func(r LogRecipient) error {
		fmt.Fprintf(&b, "%s/%s/%s/%s %s>%s(%s)", r.IP, r.Name, r.Helo, r.Login, r.Sender, r.To, r.Original)
		if r.Rejection != "" {
			fmt.Fprintf(&b, " refused %.3s\n", r.Rejection)
			return nil
		}
		fmt.Fprintf(&b, " at %s:%s", r.Host, r.Port)
		for suffix, is := range map[string]bool{
			" failed": r.Failed && !r.Unroutable, " failed unknown": r.Unroutable, " waits": r.Deferred, " discarded": r.Discarded,
		} {
			if is {
				b.WriteString(suffix)
			}
		}
		b.WriteString("\n")
		return nil
	}, Message: func(all []LogRecipient) error {
		fmt.Fprintf(&b, "message of %d\n", len(all))
		return nil
	}}
	if err := ReadLogs([]string{path}, &v); err != nil {
		t.Fatal(err)
	}
	fmt.Fprintf(&b, "%d headless\n", v.UnknownSender)
	return b.String()
}

func TestReadParsesAllLogFormats(t *testing.T) {
	if got := summary(t, []byte(lines)); got != want {
		t.Errorf("summary of the log =\n%s\nwant\n%s", got, want)
	}
	if got := summary(t, []byte("\ufeff"+strings.ReplaceAll(lines, "\n", "\r\n"))); got != want {
		t.Errorf("summary of the log with a BOM and CRLF line endings =\n%s\nwant\n%s", got, want)
	}
}

// Compression is detected from the content, regardless of the file name.
func TestReadDecompressesLogs(t *testing.T) {
	for name, pack := range map[string]func(io.Writer) (io.WriteCloser, error){
		"gzip": func(w io.Writer) (io.WriteCloser, error) { return gzip.NewWriter(w), nil },
		"zstd": func(w io.Writer) (io.WriteCloser, error) { return zstd.NewWriter(w) },
		"xz":   func(w io.Writer) (io.WriteCloser, error) { return xz.NewWriter(w) },
	} {
		var b bytes.Buffer
		w, err := pack(&b)
		if err != nil {
			t.Fatal(err)
		}
		if _, err := io.WriteString(w, lines); err != nil {
			t.Fatal(err)
		}
		if err := w.Close(); err != nil {
			t.Fatal(err)
		}
		if got := summary(t, b.Bytes()); got != want {
			t.Errorf("summary of the %s log =\n%s\nwant\n%s", name, got, want)
		}
	}
	cmd := exec.Command(testenv.RequireProgram(t, "bzip2", "bzip2"))
	cmd.Stdin = strings.NewReader(lines)
	packed, err := cmd.Output()
	if err != nil {
		t.Fatal(err)
	}
	if got := summary(t, packed); got != want {
		t.Errorf("summary of the bzip2 log =\n%s\nwant\n%s", got, want)
	}
}
