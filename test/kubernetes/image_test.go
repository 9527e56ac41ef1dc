package kubernetes

import (
	"encoding/json"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"syscall"
	"testing"
)

// image is an unpacked container image.
type image struct {
	root            string
	env             []string
	entrypoint, cmd []string
	workingDir      string
	uid, gid        int
}

// buildImage follows the last stage of a source tree's Dockerfile. It uses the given binary in place of the
// build stage, and this machine's BusyBox as the base image.
func buildImage(t *testing.T, root, source, binary string) *image {
	img := &image{root: root, env: []string{"PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"}}
	busybox, err := exec.LookPath("busybox")
	must(t, err)
	img.copy(t, busybox, "/bin/")
	for _, dir := range []string{"etc", "tmp", "proc", "dev"} {
		must(t, os.Mkdir(filepath.Join(root, dir), 0o755))
	}
	img.run(t, "/bin/busybox --install -s /bin && chmod 1777 /tmp && echo root:x:0:0::/root:/bin/sh >/etc/passwd && echo root:x:0: >/etc/group")

	data, err := os.ReadFile(filepath.Join(source, "deploy/container/Dockerfile"))
	must(t, err)
	text := strings.ReplaceAll(string(data), "\\\n", " ")
	for line := range strings.Lines(text[strings.LastIndex(text, "\nFROM "):]) {
		instruction, rest, _ := strings.Cut(strings.TrimSpace(line), " ")
		args := strings.Fields(rest)
		switch instruction {
		case "", "#", "FROM", "VOLUME", "EXPOSE", "STOPSIGNAL", "HEALTHCHECK", "LABEL": // no effect on the simulated image
		case "COPY":
			if args[0] != "--from=build" {
				for _, name := range args[:len(args)-1] {
					img.copy(t, filepath.Join(source, name), args[len(args)-1])
				}
			} else if args[1] == "/out/" {
				img.addProgram(t, binary, args[2]+"quorumta")
			} else {
				img.copy(t, args[1], args[2])
			}
		case "RUN":
			img.run(t, rest)
		case "ENV":
			img.env = append(img.env, strings.Fields(strings.ReplaceAll(rest, `"`, ""))...)
		case "WORKDIR":
			img.workingDir = rest
		case "USER":
			uid, gid, _ := strings.Cut(rest, ":")
			img.uid, err = strconv.Atoi(uid)
			must(t, err)
			img.gid, _ = strconv.Atoi(gid) // the default is 0
		case "ENTRYPOINT":
			must(t, json.Unmarshal([]byte(rest), &img.entrypoint))
		case "CMD":
			must(t, json.Unmarshal([]byte(rest), &img.cmd))
		default:
			t.Fatalf("the Dockerfile instruction %s is not simulated", instruction)
		}
	}
	return img
}

// copy copies a file into the image. A destination that ends in a slash is a directory.
func (img *image) copy(t *testing.T, from, to string) {
	if strings.HasSuffix(to, "/") {
		to += filepath.Base(from)
	}
	to = filepath.Join(img.root, to)
	must(t, os.MkdirAll(filepath.Dir(to), 0o755))
	mustRun(t, "cp", "--dereference", "--preserve=mode", from, to)
}

// addProgram copies a program and its shared libraries. Unlike a release, the binary under test need not be static.
func (img *image) addProgram(t *testing.T, from, to string) {
	img.copy(t, from, to)
	must(t, os.Chmod(filepath.Join(img.root, to), 0o755))
	libraries, _ := exec.Command("ldd", from).Output() // fails for a static binary
	for _, library := range regexp.MustCompile(`/\S+`).FindAllString(string(libraries), -1) {
		img.copy(t, library, library)
	}
}

func (img *image) run(t *testing.T, script string) {
	cmd := exec.Command("/bin/busybox", "sh", "-c", script)
	cmd.Dir, cmd.Env, cmd.SysProcAttr = "/", img.env, &syscall.SysProcAttr{Chroot: img.root}
	_, err := output(cmd)
	must(t, err)
}
