package e2e

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"os/user"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"quorumta/bench/harness"
	"quorumta/internal/testenv"
	"quorumta/smtp/smtptest"
)

// unitSettings returns the settings of deploy/quorumta.service.
func unitSettings(t *testing.T) map[string]string {
	t.Helper()
	text, err := os.ReadFile("../../deploy/quorumta.service")
	if err != nil {
		t.Fatal(err)
	}
	set := map[string]string{}
	for line := range strings.Lines(string(text)) {
		if key, value, ok := strings.Cut(strings.TrimSpace(line), "="); ok && !strings.HasPrefix(key, "#") {
			set[key] = value
		}
	}
	return set
}

// sandbox is a script that runs its arguments as systemd does for the unit: as its user, with only the listed
// capabilities and no way to gain others, on a read-only file system. $WRITE lists the writable directories.
const sandbox = `set -e
mount --make-rprivate /
for d in $WRITE; do mount --bind "$d" "$d"; done
mount -t tmpfs tmpfs /home
mount -o remount,bind,ro /
for d in $WRITE; do mount -o remount,bind,rw "$d"; done
umask $MASK
exec setpriv --reuid "$AS" --regid "$AS" --init-groups --no-new-privs \
	--bounding-set "-all,$BOUND" --inh-caps "-all,$AMBIENT" --ambient-caps "-all,$AMBIENT" "$@"
`

// sandboxed returns a launcher that starts a node as the unit does, as the given user and with write access to
// folders.
func sandboxed(t *testing.T, as string, dirs ...string) func(string, *exec.Cmd) error {
	set := unitSettings(t)
	capabilities := func(key string) string {
		names := strings.ReplaceAll(strings.ToLower(set[key]), "cap_", "+")
		return strings.Join(strings.Fields(names), ",")
	}
	if set["NoNewPrivileges"] != "yes" || set["ProtectSystem"] != "strict" || set["User"] == "root" || set["User"] == "" {
		t.Fatalf("the unit has lost its sandbox: %v", set)
	}
	return func(_ string, cmd *exec.Cmd) error {
		dir := filepath.Dir(cmd.Args[len(cmd.Args)-1])
		if out, err := exec.Command("chown", "-R", as+":", dir).CombinedOutput(); err != nil {
			return fmt.Errorf("%w: %s", err, out)
		}
		cmd.Env = append(cmd.Env, "AS="+as, "MASK="+set["UMask"], "WRITE="+strings.Join(append(dirs, dir), " "),
			"BOUND="+capabilities("CapabilityBoundingSet"), "AMBIENT="+capabilities("AmbientCapabilities"))
		program := cmd.Args
		cmd.Path = "/usr/bin/unshare"
		cmd.Args = append([]string{"unshare", "--mount", "/bin/sh", "-c", sandbox, "sh"}, program...)
		return cmd.Start()
	}
}

// rootProcesses returns the processes running as root among pid and its descendants, and the total number of
// those processes.
func rootProcesses(t *testing.T, pid int) (roots []string, all int) {
	t.Helper()
	parents, uids, names := map[int]int{}, map[int]string{}, map[int]string{}
	dirs, _ := filepath.Glob("/proc/[0-9]*/status")
	field := regexp.MustCompile(`(?m)^(Name|PPid|Uid):\s*(.*)$`)
	for _, path := range dirs {
		text, err := os.ReadFile(path)
		if err != nil {
			continue // the process has exited
		}
		p, _ := strconv.Atoi(filepath.Base(filepath.Dir(path)))
		for _, m := range field.FindAllStringSubmatch(string(text), -1) {
			switch m[1] {
			case "Name":
				names[p] = m[2]
			case "PPid":
				parents[p], _ = strconv.Atoi(m[2])
			case "Uid":
				uids[p] = m[2]
			}
		}
	}
	for p := range uids {
		for at := p; at > 1; at = parents[at] {
			if at != pid {
				continue
			}
			all++
			if strings.Contains("\t"+uids[p]+"\t", "\t0\t") {
				roots = append(roots, fmt.Sprintf("%d (%s): %s", p, names[p], uids[p]))
			}
			break
		}
	}
	return roots, all
}

// Mail is delivered by SMTP, LMTP, Maildir and pipe as the configured users, and no process runs as root. This
// holds under the privileges of deploy/quorumta.service, and when root starts a node with the "user" key.
func TestDeliveryWorksWithoutRootPrivileges(t *testing.T) {
	t.Parallel()
	testenv.RequireRoot(t, "to become others")
	testenv.RequireProgram(t, "util-linux", "setpriv", "--version")
	node, other := testenv.RequireUser(t, "base-passwd", "daemon"), testenv.RequireUser(t, "base-passwd", "nobody")
	testenv.RequireAccessible(t, filepath.Dir(binary))
	for name, keyed := range map[string]bool{"unit": false, "user": true} {
		t.Run(name, func(t *testing.T) {
			dir := t.TempDir()
			testenv.MakeAccessible(t, dir)
			uid, _ := strconv.Atoi(other.Uid)
			if err := os.Chown(dir, uid, -1); err != nil {
				t.Fatal(err)
			}
			o := harness.ClusterOptions{Nodes: 1}
			edit := `transports:
  - {name: dovecot, lmtp: {}}
  - {name: boxes, maildir: {path: '"%[1]s/" + rcpt.local', user: nobody}}
  - {name: command, pipe: {command: [/bin/sh, -c, 'cat > "$0.new"; grep Cap /proc/self/status >> "$0.new"; mv "$0.new" "$0"; until test -e "$0.go"; do sleep 0.1; done', "%[1]s/command"], user: nobody}}
routers:
  - {name: lmtp, if: rcpt.domain == "lmtp.example", hosts: ["%[2]s"], transport: dovecot}
  - {name: box, if: rcpt.domain == "box.example", accept: boxes}
  - {name: command, if: rcpt.domain == "command.example", accept: command}
  - {name: rest, hosts: ["%[3]s"]}
`
			boxes := &smtptest.NextHop{LMTP: true}
			next := new(smtptest.NextHop)
			edit = fmt.Sprintf(edit, dir, boxes.Start(t), next.Start(t))
			o.Edit = func(_ string, config []byte) []byte {
				text := string(routing.ReplaceAllLiteral(config, []byte(edit)))
				if keyed {
					text = "user: " + node.Username + "\n" + text
				}
				return []byte(text)
			}
			if !keyed {
				o.Launch = sandboxed(t, node.Username, dir)
			}
			c := startPreparedCluster(t, o, func(t *testing.T, dir string) { testenv.MakeAccessible(t, dir) })
			checkPrivileges(t, c.Nodes[0], node)
			for _, to := range []string{"a@lmtp.example", "b@box.example", "c@command.example", "d@rest.example"} {
				if err := testSubmit(c.Nodes[0].SMTP, "me@client.example", to, "Subject: letter\r\n\r\nto "+to+"\r\n"); err != nil {
					t.Fatal(err)
				}
			}
			command := filepath.Join(dir, "command")
			waitFor(t, "the command", func(context.Context) bool { _, err := os.Stat(command); return err == nil })
			if roots, all := rootProcesses(t, c.Nodes[0].PID()); len(roots) > 0 || all < 2 {
				t.Errorf("of %d processes, these run as root: %v; want at least 2 and none as root", all, roots)
			}
			if err := os.WriteFile(command+".go", nil, 0o644); err != nil {
				t.Fatal(err)
			}
			waitEmpty(t, c)
			text, err := os.ReadFile(command)
			if err != nil || !strings.Contains(string(text), "to c@command.example\n") || !regexp.MustCompile(`CapEff:\s0+\n`).Match(text) {
				t.Errorf("the command wrote %s (error %v), want the message and no capabilities", text, err)
			}
			if messages, _ := filepath.Glob(filepath.Join(dir, "b", "new", "*")); len(messages) != 1 {
				t.Errorf("the Maildir contains %v, want one message", messages)
			}
			for to, at := range map[string]*smtptest.NextHop{"a@lmtp.example": boxes, "d@rest.example": next} {
				if got := at.Messages(); len(got) != 1 || !slices.Contains(got[0].To, to) {
					t.Errorf("messages for %s = %+v, want one", to, got)
				}
			}
		})
	}
}

// checkPrivileges verifies that the node runs as the user and cannot gain further privileges.
func checkPrivileges(t *testing.T, n *harness.Node, account *user.User) {
	t.Helper()
	status, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", n.PID()))
	if err != nil {
		t.Fatal(err)
	}
	// CAP_SETGID and CAP_SETUID are 0xc0, CAP_NET_BIND_SERVICE is 0x400.
	for _, want := range []string{
		`Uid:(\s` + account.Uid + `){4}\n`, `Gid:(\s` + account.Gid + `){4}\n`, `CapBnd:\s0+4?c0\n`, `CapEff:\s0+4?c0\n`, `NoNewPrivs:\s1\n`,
	} {
		if !regexp.MustCompile(want).Match(status) {
			t.Errorf("%s is not in\n%s", want, status)
		}
	}
}
