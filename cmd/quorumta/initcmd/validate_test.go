package initcmd

import (
	"context"
	"io"
	"maps"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/alecthomas/kong"

	"quorumta/cmd/quorumta/cli"
	"quorumta/config"
	"quorumta/internal/testenv"
	"quorumta/internal/textfile"
	"quorumta/node"
)

const secretURL = "https://chat.example/hooks/s3cret"

// workDir returns a new directory whose path is short enough for a socket. It holds the files that flags refer to.
func workDir(t *testing.T) string {
	t.Helper()
	dir, err := os.MkdirTemp("", "init")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = os.RemoveAll(dir) })
	for name, text := range map[string]string{"url": secretURL + "\n", "notepad": "\ufeff" + secretURL + "2 \r\n", "word": "s3cret\n", "empty": ""} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	return dir
}

// passesCheck implements Command.Check.
func passesCheck(ctx context.Context, path string, noSecrets, allowDefects bool, w io.Writer) bool {
	result, err := node.Check(ctx, node.CheckOptions{Path: path, Force: true, NoSecrets: noSecrets, AllowDefects: allowDefects})
	result.Print(w)
	return err == nil
}

// runInit runs "init --dir" and returns its output. In flags, DIR stands for dir and ~ for a space.
func runInit(t *testing.T, dir, flags string) (string, error) {
	t.Helper()
	args := []string{"--dir", dir}
	for flag := range strings.FieldsSeq(flags) {
		args = append(args, strings.NewReplacer("DIR", dir, "~", " ").Replace(flag))
	}
	c := Command{Check: passesCheck}
	if _, err := kong.Must(&c).Parse(args); err != nil {
		t.Fatal(err)
	}
	var out strings.Builder
	err := c.Run(t.Context(), cli.Streams{Out: &out, Err: &out})
	if err != nil {
		out.WriteString(err.Error())
	}
	if strings.Contains(out.String(), "s3cret") {
		t.Errorf("init %s prints a secret: %s", flags, &out)
	}
	return out.String(), err
}

// flagChoices has, for each group of flags, values that init must accept and values that it must refuse.
var flagChoices = map[string]struct{ valid, invalid []string }{
	"nodes": {
		[]string{"--nodes=1", "--nodes=2 --force", "--nodes=1 --host=10.0.0.1", "--nodes=1 --host=2001:db8::1", "--nodes=1 --host=localhost",
			"--node=a=10.0.0.1", "--node=mx-1=10.0.0.1 --node=mx-2=mx2.corp.example --node=mx-3=2001:db8::3"},
		[]string{"--host=10.0.0.1:7900", "--host=10.0.0.1/24", "--host=10.0.0.256", "--host=[::1]", "--host=mx1:7900", "--host=10.0.0.1,10.0.0.2",
			"--node=mx=10.0.0.1", "--node=ca=10.0.0.1", "--node=admin=10.0.0.1", "--node=a:b=10.0.0.1", "--node=a=10.0.0.1:7900",
			"--node=a=10.0.0.1 --node=b=10.0.0.1 --node=c=10.0.0.3", "--node=a=10.0.0.1 --port=25",
			"--node=a=10.0.0.1 --port=65500", "--node=a=10.0.0.1 --port=0"},
	},
	"trust": {
		[]string{"", "--trust=10.0.0.7", "--trust=10.0.0.0/24,2001:db8::/32", "--trust=127.0.0.0/8 --trust=::1 --fallback-queue"},
		[]string{"--trust=10.0.0.7/24", "--trust=10.0.0.*", "--trust=fe80::1%eth0", "--trust=office", "--trust=10.0.0.0/255.0.0.0"},
	},
	"domain": {
		[]string{"", "--domain=", "--domain=corp.example", "--domain=Corp.Example", "--domain=corp.example --letsencrypt"},
		[]string{"--domain=@corp.example", "--domain=corp.example~#x", "--domain=.corp.example", "--domain=a_b.example"},
	},
	"smarthost": {
		[]string{"", "--smarthost=[smtp.isp.example]:587", "--smarthost=[2001:db8::1]:25", "--smarthost=isp.example/mx",
			`--smarthost=smtp.isp.example:465 --smarthost-user=CORP\relay --smarthost-password-file=DIR/word`},
		[]string{"--smarthost=a.example,b.example", "--smarthost=${nothing}", "--smarthost=a.example:0",
			"--smarthost=a.example --smarthost-user=${ --smarthost-password-file=DIR/word"},
	},
	"postmaster": {
		[]string{"", "--postmaster=ops@corp.example", "--postmaster=Ops+mail@Corp.Example"},
		[]string{"--postmaster=ops", "--postmaster=#ops@corp.example", "--postmaster=a@corp.example,b@corp.example", "--postmaster={ops@corp.example"},
	},
	"webhook": {
		[]string{"", "--alert-webhook=slack --alert-webhook-file=DIR/url", "--alert-webhook=json --alert-webhook-file=DIR/notepad"},
		[]string{"--alert-webhook=" + secretURL, "--alert-webhook=json --alert-webhook-file=" + secretURL, "--alert-webhook-file=DIR/url",
			"--alert-webhook=teams --alert-webhook-file=DIR/word", "--alert-webhook=teams --alert-webhook-file=DIR/empty"},
	},
	"features": {
		[]string{"", "--submission", "--web --zone=fra", "--submission --web", "--zone=1", "--dkim=corp.example"},
		[]string{
			"--dkim=@corp.example", "--floating-address=10.0.0.10", "--router-id=7", "--zone=a~b", "--tls-name=a/b", "--tls-cert=DIR/empty --tls-key=DIR/empty",
		},
	},
}

// Each mistake is made among random valid flags, and then corrected. The mistake must leave the directory as it was.
// The corrected command must write what was requested, and check must accept every node.
func TestCheckAcceptsWhateverInitAccepts(t *testing.T) {
	testenv.SkipIfShort(t, "sets up dozens of clusters")
	random := rand.New(rand.NewPCG(1, 2))
	pick := func(values []string) string { return " " + values[random.IntN(len(values))] }
	groups := slices.Sorted(maps.Keys(flagChoices))
	for _, wrong := range groups {
		for _, mistake := range flagChoices[wrong].invalid {
			flags := ""
			for _, group := range groups {
				if group != wrong {
					flags += pick(flagChoices[group].valid)
				}
			}
			dir := workDir(t)
			before, _ := filepath.Glob(dir + "/*") // the pattern is valid
			out, err := runInit(t, dir, flags+" "+mistake)
			if after, _ := filepath.Glob(dir + "/*"); err == nil || !slices.Equal(before, after) {
				t.Errorf("init%s %s leaves %q, want a refusal and no change: %s", flags, mistake, after, out)
				continue
			}
			expectValidCluster(t, dir, flags+pick(flagChoices[wrong].valid))
		}
	}
}

// expectValidCluster runs init, which must succeed, and verifies its files.
func expectValidCluster(t *testing.T, dir, flags string) {
	t.Helper()
	for _, command := range []string{flags, flags + " --ensure"} {
		if out, err := runInit(t, dir, command); err != nil {
			t.Errorf("init %s: %s", command, out)
			return
		}
	}
	paths, _ := filepath.Glob(dir + "/*/" + configFile) // --ensure has found them all
	for _, path := range paths {
		if result, err := node.Check(t.Context(), node.CheckOptions{Path: path, Force: true, AllowDefects: true}); err != nil {
			t.Errorf("check after init %s: %v: %s", flags, err, result.Findings)
		}
	}
}

func TestInitSaysWhatIsMissing(t *testing.T) {
	const webhook = " --alert-webhook=slack --alert-webhook-file=DIR/url"
	for _, c := range []struct{ flags, once, never string }{
		{"", "no alert channel", "rate reset"},
		{"--postmaster=ops@corp.example", "smarthost outage", "no alert channel"},
		{"--postmaster=ops@corp.example" + webhook, "quorumta test alert", "nobody is told"},
		{"--submission", "quorumta rate reset", "open relay"},
		{"--nodes=1", "1 node", "fallback"},
		{"--nodes=1 --trust=10.0.0.0/24", "need --fallback-queue", "open relay"},
		{"--nodes=1 --trust=10.0.0.0/24 --fallback-queue", "depends on one disk", "to enable it"},
		{"--submission", "is not limited", "open relay"},
		{"--host=10.0.0.1 --trust=0.0.0.0/0 --force", "will not start", "not checked"},
		{"--host=10.0.0.1 --trust=172.0.0.0/8 --force", "with 172.16.0.0/12", "will not start"},
		{"--nodes=1 --trust=0.0.0.0/0 --open-relay --submission", "1 node", "an open relay"},
	} {
		out, err := runInit(t, workDir(t), c.flags)
		if err != nil || strings.Count(out, c.once) != 1 || strings.Contains(out, c.never) {
			t.Errorf("init %s: %v; want %q once and no %q in:\n%s", c.flags, err, c.once, c.never, out)
		}
	}
}

func TestInitRefusesDefects(t *testing.T) {
	for flags, want := range map[string]string{
		"--host=10.0.0.1 --trust=0.0.0.0/0":               "is an open relay",
		"--node=a=10.0.0.1 --trust=0.0.0.0/1,128.0.0.0/1": "is an open relay",
		"--trust=172.0.0.0/8":                             "with 172.16.0.0/12",
		"--trust=192.0.0.0/8 --submission":                "with 192.168.0.0/16",
	} {
		dir := workDir(t)
		out, err := runInit(t, dir, flags)
		left, _ := filepath.Glob(dir + "/*/" + configFile) // the pattern is valid
		if err == nil || strings.Count(out, want) != 1 || len(left) > 0 {
			t.Errorf("init %s: %v, and it left %q; want an error, and %q once in:\n%s", flags, err, left, want, out)
		}
	}
}

func TestDefaultsOfANewInstallation(t *testing.T) {
	dir := workDir(t)
	expectValidCluster(t, dir, "--nodes=1 --submission --alert-webhook=teams --alert-webhook-file=DIR/url")
	f, err := config.Load(filepath.Join(dir, "n1", configFile), "")
	if err != nil {
		t.Fatal(err)
	}
	text, _ := os.ReadFile(f.Path())
	manual, _ := os.ReadFile("../../../docs/policy.md")
	_, rule, _ := strings.Cut(string(text), "{name: bouncing,")
	rule, _, _ = strings.Cut(rule, "\n")
	if len(f.Rates) != 1 || !strings.Contains(string(manual), "{name: bouncing,"+rule) || strings.Contains(string(text), "s3cret") {
		t.Errorf("want the manual's rule for compromised accounts, and no URL, in:\n%s", text)
	}
	pair, err := textfile.LoadKeyPair(f.TLS.Cert, f.TLS.Key)
	if err != nil || pair.Leaf.NotAfter.Before(time.Now().AddDate(19, 0, 0)) {
		t.Errorf("mx.pem does not last as long as the CA: %v", err)
	}
	for _, other := range []string{"slack --alert-webhook-file=DIR/url", "teams --alert-webhook-file=DIR/notepad"} {
		if out, _ := runInit(t, dir, "--nodes=1 --ensure --alert-webhook="+other); !strings.Contains(out, "no alert channel has the requested") {
			t.Errorf("--ensure with the webhook %s prints %s", other, out)
		}
	}
	if _, err := runInit(t, dir, "--nodes=1"); err == nil {
		t.Error("init accepts an existing cluster")
	}
	expectValidCluster(t, dir, "--nodes=1 --submission --ensure")
}

// Scripts pass these flags, and get the same node as without them.
func TestFlagsWithoutEffectAreAccepted(t *testing.T) {
	var want string
	for _, flag := range []string{"", "--name=mx", "--name=mx1.corp.example", "--domain="} {
		dir := workDir(t)
		out, err := runInit(t, dir, "--nodes=1 "+flag)
		text, _ := os.ReadFile(filepath.Join(dir, "n1", configFile))
		got := strings.ReplaceAll(out, dir, "DIR") + string(text)
		if flag == "" {
			want = got
		}
		if err != nil || got != want || !strings.Contains(got, "quorumta serve --config DIR/n1/quorumta.yaml\n") {
			t.Errorf("init %s: %v; it prints and writes\n%s\nwant\n%s", flag, err, got, want)
		}
	}
}

func TestNodeCertificateCannotReplaceTheMailCertificate(t *testing.T) {
	for _, flags := range []string{"--name=mx --join=member.invalid:7900 --token=x", "--name=mx --restore=DIR/empty", "--node=mx=10.0.0.1"} {
		out, err := runInit(t, workDir(t), flags)
		if cli.ExitStatus(err) != cli.ExitUsage || !strings.Contains(out, "another certificate is stored in mx.pem") {
			t.Errorf("init %s: status %d, want a refusal of the name: %s", flags, cli.ExitStatus(err), out)
		}
	}
}

func TestEnsureReportsAMissingFallbackQueue(t *testing.T) {
	dir := workDir(t)
	expectValidCluster(t, dir, "--nodes=1 --trust=10.0.0.0/24")
	out, err := runInit(t, dir, "--nodes=1 --trust=10.0.0.0/24 --fallback-queue --ensure")
	if err == nil || !strings.Contains(out, "no listener sets fallback_queue") {
		t.Errorf("got %v, want an error about fallback_queue: %s", err, out)
	}
}
