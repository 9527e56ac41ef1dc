package kubernetes

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
)

// prepare translates the container's specification for the runtime.
func (c *container) prepare() (launch, error) {
	p := c.pod
	img := p.cluster.images[c.Image]
	if img == nil {
		return launch{}, fmt.Errorf("the image %s does not exist", c.Image)
	}
	env, envErr := c.environment(img)
	user, userErr := c.user(img)
	scratch, err := os.MkdirTemp(p.dir, c.Name)
	if err := errors.Join(envErr, userErr, err); err != nil {
		return launch{}, err
	}
	l := launch{
		Image: img.root, Scratch: scratch, Network: p.network.path, Hostname: p.hostname(), WorkingDir: cmp.Or(c.WorkingDir, img.workingDir, "/"),
		ReadOnlyRoot: c.SecurityContext.ReadOnlyRootFilesystem, User: user,
	}
	for name, value := range env {
		l.Env = append(l.Env, name+"="+value)
	}
	if len(c.Command) == 0 {
		l.Args = slices.Clone(img.entrypoint)
		if len(c.Args) == 0 {
			l.Args = append(l.Args, img.cmd...)
		}
	}
	for _, arg := range slices.Concat(c.Command, c.Args) {
		l.Args = append(l.Args, expand(arg, env))
	}
	if l.Mounts, err = c.volumeMounts(env); err != nil {
		return launch{}, err
	}
	for _, device := range []string{"/dev/null", "/dev/zero", "/dev/random", "/dev/urandom"} {
		l.Mounts = append(l.Mounts, bindMount{From: device, To: device})
	}
	for _, name := range []string{"hosts", "resolv.conf"} {
		l.Mounts = append(l.Mounts, bindMount{From: filepath.Join(p.dir, name), To: "/etc/" + name, ReadOnly: true})
	}
	message := terminationLog(l)
	l.Mounts = append(l.Mounts, bindMount{From: message, To: c.TerminationMessagePath})
	return l, errors.Join(os.WriteFile(message, nil, 0o666), os.Chmod(message, 0o666))
}

func terminationLog(l launch) string { return filepath.Join(l.Scratch, "termination-log") }

func (c *container) user(img *image) (syscall.Credential, error) {
	own, pod := c.SecurityContext, c.pod.Spec.SecurityContext
	uid, gid := *cmp.Or(own.RunAsUser, pod.RunAsUser, &img.uid), img.gid
	if uid != img.uid {
		gid = 0 // the default for a user that the image does not know
	}
	user := syscall.Credential{Uid: uint32(uid), Gid: uint32(*cmp.Or(own.RunAsGroup, pod.RunAsGroup, &gid))}
	for _, group := range pod.SupplementalGroups {
		user.Groups = append(user.Groups, uint32(group))
	}
	if pod.FSGroup != nil {
		user.Groups = append(user.Groups, uint32(*pod.FSGroup))
	}
	if uid == 0 && *cmp.Or(own.RunAsNonRoot, pod.RunAsNonRoot, new(false)) {
		return user, errors.New("runAsNonRoot is set, but the user is root")
	}
	return user, nil
}

func (c *container) environment(img *image) (map[string]string, error) {
	p := c.pod
	env := map[string]string{"HOSTNAME": p.hostname(), "HOME": "/", "KUBERNETES_SERVICE_HOST": apiAddress, "KUBERNETES_SERVICE_PORT": "443"}
	for _, pair := range img.env {
		name, value, _ := strings.Cut(pair, "=")
		env[name] = value
	}
	for _, source := range c.EnvFrom {
		data, err := p.readKeys(source.SecretRef, source.ConfigMapRef)
		if err != nil {
			return nil, err
		}
		for name, value := range data {
			env[source.Prefix+name] = value
		}
	}
	for _, v := range c.Env {
		if v.ValueFrom == nil {
			env[v.Name] = expand(v.Value, env)
			continue
		}
		data, err := p.readKeys(v.ValueFrom.SecretKeyRef, v.ValueFrom.ConfigMapKeyRef)
		if err != nil {
			return nil, err
		}
		ref := cmp.Or(v.ValueFrom.SecretKeyRef, v.ValueFrom.ConfigMapKeyRef, &reference{})
		value, ok := data[ref.Key]
		if v.ValueFrom.FieldRef != nil {
			value, ok = p.field(v.ValueFrom.FieldRef.FieldPath)
		}
		if ok {
			env[v.Name] = value
		} else if !ref.Optional {
			return nil, fmt.Errorf("the source of the variable %s does not exist or is not simulated", v.Name)
		}
	}
	return env, nil
}

// volumeMounts returns the container's mounts, with parent directories first.
func (c *container) volumeMounts(env map[string]string) (mounts []bindMount, err error) {
	c.pod.volumesMu.Lock()
	defer c.pod.volumesMu.Unlock()
	for _, m := range c.VolumeMounts {
		v := c.pod.volumes[m.Name]
		root, err := os.Stat(v.dir)
		if err != nil {
			return nil, err
		}
		from := filepath.Join(v.dir, m.SubPath, expand(m.SubPathExpr, env))
		if _, err := os.Stat(from); err != nil {
			if err := errors.Join(os.MkdirAll(from, 0o755), os.Chmod(from, root.Mode())); err != nil {
				return nil, err
			}
		}
		mounts = append(mounts, bindMount{From: from, To: m.MountPath, ReadOnly: m.ReadOnly || v.files != nil})
	}
	slices.SortFunc(mounts, func(a, b bindMount) int { return strings.Compare(a.To, b.To) })
	return mounts, nil
}
