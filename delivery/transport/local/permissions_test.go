package local

import (
	"fmt"
	"os"
	"os/exec"
	"os/user"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"golang.org/x/sys/unix"

	"quorumta/internal/runas"
	"quorumta/internal/testenv"
	"quorumta/policy"
)

// asNode is the environment variable that makes the test binary act as a privileged node. Its value is the
// user for commands.
const asNode = "TEST_PIPE_AS_NODE"

// printPrivileges is a script that prints its credentials, open file count and session.
const printPrivileges = `grep -E '^(Uid|Gid|Groups|Cap|NoNewPrivs)' /proc/self/status; ls /proc/self/fd | wc -l; ps -o sid= -p $$`

// TestNodeWithRights is the helper process that TestNoRights starts.
func TestNodeWithRights(t *testing.T) {
	name, ok := os.LookupEnv(asNode)
	if !ok {
		t.Skip("TestNoRights runs it")
	}
	o := shell(t, printPrivileges+`; exit 1`)
	o.Spool = os.TempDir()
	o.AllowSetuid = strings.HasPrefix(name, "+")
	var err error
	if o.Owner, err = runas.LookupUser(strings.TrimPrefix(name, "+")); err != nil {
		t.Fatal(err)
	}
	res, err := pipeSend(t, t.Context(), o, pipeMessage("x\r\n"))
	if err != nil {
		t.Fatal(err)
	}
	fmt.Println(res.FinalOf(0).Text)
	// The node keeps the privileges that the command dropped.
	status, err := os.ReadFile("/proc/self/status")
	fmt.Println("node", regexp.MustCompile(`CapEff:\s*(\S+)`).FindString(string(status)), err)
}

// TestNoRights checks that a command inherits no capabilities, open files or extra groups from a privileged
// node.
func TestNoRights(t *testing.T) {
	testenv.RequireRoot(t, "it drops privileges")
	self, err := os.ReadFile(os.Args[0])
	if err != nil {
		t.Fatal(err)
	}
	dir, err := os.MkdirTemp("", "pipe")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = os.RemoveAll(dir) })
	program := filepath.Join(dir, "node")
	if err := os.Chmod(dir, 0o777); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(program, self, 0o755); err != nil {
		t.Fatal(err)
	}
	daemon, err := user.Lookup("daemon")
	if err != nil {
		t.Fatal(err)
	}
	uid, _ := strconv.Atoi(daemon.Uid)
	node := &syscall.Credential{Uid: uint32(uid), Gid: uint32(uid), Groups: []uint32{4, 27}} // adm and sudo, which daemon is not a member of
	ambient := []uintptr{unix.CAP_NET_BIND_SERVICE, unix.CAP_SETUID, unix.CAP_SETGID}
	for name, c := range map[string]struct {
		as      string
		runAs   *syscall.Credential
		ambient []uintptr
		uid     string
	}{
		"capabilities, another user": {"nobody", node, ambient, "65534"},
		"capabilities, its own user": {"", node, ambient, daemon.Uid},
		"no capabilities":            {"", &syscall.Credential{Uid: uint32(uid), Gid: uint32(uid)}, nil, daemon.Uid},
		"root":                       {"nobody", nil, nil, "65534"},
		"set-user-ID":                {"+nobody", node, ambient, "65534"},
	} {
		t.Run(name, func(t *testing.T) {
			cmd := exec.Command(program, "-test.run=^TestNodeWithRights$")
			cmd.Dir, cmd.Env = dir, []string{asNode + "=" + c.as, "TMPDIR=" + dir}
			cmd.SysProcAttr = &syscall.SysProcAttr{Credential: c.runAs, AmbientCaps: c.ambient}
			open, err := os.Open("/dev/null")
			if err != nil {
				t.Fatal(err)
			}
			defer open.Close()
			cmd.ExtraFiles = []*os.File{open, open}
			out, err := cmd.CombinedOutput()
			if err != nil {
				t.Fatalf("helper process failed: %v\n%s", err, out)
			}
			text := string(out)
			has := func(pattern string, want bool) {
				t.Helper()
				if regexp.MustCompile(`(?m)`+pattern).MatchString(text) != want {
					t.Errorf("pattern %s: want match = %t in\n%s", pattern, want, text)
				}
			}
			has(`^Uid:.`+c.uid+`.`+c.uid+`.`+c.uid+`.`+c.uid+`$`, true)
			has(`^Groups:.`+c.uid+` *$`, c.runAs == nil || c.ambient != nil)
			for _, set := range []string{"Inh", "Prm", "Eff", "Amb"} {
				has(`^Cap`+set+`:.0+$`, true)
			}
			has(`^NoNewPrivs:.1$`, c.as != "+nobody")
			has(`^CapBnd:.0+$`, c.runAs == nil)
			has(`^4$`, true) // the standard streams and the listed directory
			has(`^node CapEff:.0+ `, c.runAs != nil && c.ambient == nil)
		})
	}
}

func TestAccountExpressionRejectsRootNumbersAndGroups(t *testing.T) {
	env, err := policy.NewEnv(nil, nil)
	if err != nil {
		t.Fatal(err)
	}
	cases := map[string]string{
		"root": "as root", "65534": "not a valid account", "nobody:root": "not a valid account", "": "not a valid account", "no-such-account": "does not exist",
	}
	if os.Getuid() == 0 {
		cases["nobody"] = "I am nobody"
	}
	for name, want := range cases {
		o := shell(t, `echo I am $(id -un); exit 75`)
		if o.Account, err = env.Text(strconv.Quote(name)); err != nil {
			t.Fatal(err)
		}
		res, err := pipeSend(t, t.Context(), o, pipeMessage("x\r\n"))
		if reply := res.FinalOf(0); err != nil || reply.Code != 451 || !strings.Contains(reply.Text, want) {
			t.Errorf("account %q: Send() = %v, %v, want 451 containing %q", name, reply, err, want)
		}
	}
}
