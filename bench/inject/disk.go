package inject

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"

	"quorumta/internal/timeutil"
)

// Disk is an ext4 image mounted through a loop device.
type Disk struct {
	// Dir is the mount point.
	Dir string

	image           string
	frozen          bool
	throttledDevice string // "major:minor" of the device while it is throttled
}

// DisksAvailable returns an error if NewDisk cannot work on this machine.
func DisksAvailable() error {
	if os.Geteuid() != 0 {
		return errors.New("mounting requires root")
	}
	for program, pkg := range map[string]string{"mkfs.ext4": "e2fsprogs", "mount": "mount"} {
		if _, err := exec.LookPath(program); err != nil {
			return fmt.Errorf("%s not found; run apt-get install %s", program, pkg)
		}
	}
	if _, err := os.Stat("/dev/loop-control"); err != nil {
		return errors.New("the kernel has no loop devices")
	}
	return nil
}

// NewDisk creates a file system of size bytes in the file image and mounts it at dir.
func NewDisk(ctx context.Context, image, dir string, size int64) (*Disk, error) {
	f, err := os.OpenFile(image, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if err == nil {
		err = errors.Join(f.Truncate(size), f.Close())
	}
	if err != nil {
		return nil, fmt.Errorf("create a disk image: %w", err)
	}
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return nil, err
	}
	d := &Disk{Dir: dir, image: image}
	if err := runCommand(ctx, "mkfs.ext4", "-q", "-m", "0", "-E", "lazy_itable_init=1,lazy_journal_init=1", image); err != nil {
		return nil, err
	}
	return d, d.mount(ctx)
}

// mount mounts the image through a new loop device. On its own, mount(8) would reuse the old device, with its
// failed file system, if another mount namespace still held it.
func (d *Disk) mount(ctx context.Context) error {
	out, err := exec.CommandContext(ctx, "losetup", "--find", "--show", d.image).Output()
	if err != nil {
		return fmt.Errorf("losetup: %w", err)
	}
	device := string(bytes.TrimSpace(out))
	// With discard, deleted files free their space in the image.
	err = runCommand(ctx, "mount", "-o", "discard", device, d.Dir)
	// The device is released when its last user closes it.
	return errors.Join(err, runCommand(ctx, "losetup", "--detach", device))
}

// From linux/fs.h and ext4.h: FIFREEZE, FITHAW, EXT4_IOC_SHUTDOWN.
const (
	ioctlFreeze   = 0xc0045877
	ioctlThaw     = 0xc0045878
	ioctlShutdown = 0x8004587d

	// withoutLog also discards the unflushed journal.
	withoutLog = 2
)

// Fail makes all further writes and syncs fail and discards unsynced data. Together with killing the process,
// this simulates a power failure.
func (d *Disk) Fail() error {
	flags := uint32(withoutLog)
	return d.ioctl("fail", ioctlShutdown, uintptr(unsafe.Pointer(&flags)))
}

// Freeze makes writes and syncs block until Thaw. A blocked process cannot be killed.
func (d *Disk) Freeze() error {
	err := d.ioctl("freeze", ioctlFreeze, 0)
	d.frozen = err == nil
	return err
}

// Thaw undoes Freeze.
func (d *Disk) Thaw() error {
	if !d.frozen {
		return nil
	}
	d.frozen = false
	return d.ioctl("thaw", ioctlThaw, 0)
}

// ioctl issues a request on the mount point. what names the operation in errors.
func (d *Disk) ioctl(op string, request, argument uintptr) error {
	f, err := os.Open(d.Dir)
	if err != nil {
		return fmt.Errorf("%s %s: %w", op, d.Dir, err)
	}
	defer f.Close()
	if _, _, errno := unix.Syscall(unix.SYS_IOCTL, f.Fd(), request, argument); errno != 0 {
		return fmt.Errorf("%s %s: %w", op, d.Dir, errno)
	}
	return nil
}

// diskThrottleFile is the cgroup file that limits write IOPS. It takes "major:minor n", where 0 means unlimited.
const diskThrottleFile = "/sys/fs/cgroup/blkio/blkio.throttle.write_iops_device"

// ThrottleAvailable returns an error if Throttle cannot work on this machine.
func ThrottleAvailable() error {
	if _, err := os.Stat(diskThrottleFile); err != nil {
		return errors.New("the kernel has no blkio throttling in cgroup v1")
	}
	return nil
}

// Throttle limits the disk to the given number of writes per second, until Unthrottle.
func (d *Disk) Throttle(writesPerSecond int) error {
	var s unix.Stat_t
	if err := unix.Stat(d.Dir, &s); err != nil {
		return fmt.Errorf("find the device of %s: %w", d.Dir, err)
	}
	d.throttledDevice = fmt.Sprintf("%d:%d", unix.Major(uint64(s.Dev)), unix.Minor(uint64(s.Dev)))
	return os.WriteFile(diskThrottleFile, fmt.Appendf(nil, "%s %d", d.throttledDevice, writesPerSecond), 0)
}

// Unthrottle removes the limit set by Throttle.
func (d *Disk) Unthrottle() error {
	if d.throttledDevice == "" {
		return nil
	}
	device := d.throttledDevice
	d.throttledDevice = ""
	return os.WriteFile(diskThrottleFile, fmt.Appendf(nil, "%s 0", device), 0)
}

const fillName = "fill"

// Fill allocates all free space except freeBytes, until Unfill.
func (d *Disk) Fill(freeBytes int64) error {
	var s unix.Statfs_t
	if err := unix.Statfs(d.Dir, &s); err != nil {
		return fmt.Errorf("query the free space of %s: %w", d.Dir, err)
	}
	f, err := os.OpenFile(filepath.Join(d.Dir, fillName), os.O_WRONLY|os.O_CREATE, 0o600)
	if err != nil {
		return fmt.Errorf("fill %s: %w", d.Dir, err)
	}
	defer f.Close()
	info, err := f.Stat()
	if err != nil {
		return err
	}
	// Metadata needs space too, so retry with half the size until nothing fits.
	size := info.Size()
	for want := int64(s.Bavail)*s.Bsize - freeBytes; want >= 4096; want /= 2 {
		err := unix.Fallocate(int(f.Fd()), 0, size, want)
		if err == nil {
			size += want
		} else if !errors.Is(err, unix.ENOSPC) {
			return fmt.Errorf("fill %s: %w", d.Dir, err)
		}
		if err == nil && freeBytes > 0 {
			return nil
		}
	}
	return nil
}

// Unfill frees the space taken by Fill.
func (d *Disk) Unfill() error {
	if err := os.Remove(filepath.Join(d.Dir, fillName)); err != nil && !errors.Is(err, os.ErrNotExist) {
		return err
	}
	return nil
}

// Remount unmounts and mounts the file system, as a reboot would. It must not be in use.
func (d *Disk) Remount(ctx context.Context) error {
	if err := d.unmount(ctx); err != nil {
		return err
	}
	return d.mount(ctx)
}

// unmount unmounts the file system, retrying while an exiting process still uses it.
func (d *Disk) unmount(ctx context.Context) error {
	for {
		err := unix.Unmount(d.Dir, unix.UMOUNT_NOFOLLOW)
		if err == nil || errors.Is(err, unix.EINVAL) { // EINVAL: not mounted
			return nil
		}
		if !errors.Is(err, unix.EBUSY) || !timeutil.Sleep(ctx, 20*time.Millisecond) {
			return fmt.Errorf("unmount %s: %w", d.Dir, err)
		}
	}
}

// Close undoes all faults, unmounts the file system and deletes the image. It must not be in use.
func (d *Disk) Close() error {
	err := errors.Join(d.Thaw(), d.Unthrottle())
	ctx, cancel := context.WithTimeout(context.Background(), 10*time.Second)
	defer cancel()
	if busy := d.unmount(ctx); busy != nil {
		err = errors.Join(err, busy, unix.Unmount(d.Dir, unix.MNT_DETACH))
	}
	return errors.Join(err, os.Remove(d.image))
}

// SweepDisks thaws and unmounts every mount point that starts with prefix, unless keep returns true for it.
func SweepDisks(prefix string, keep func(path string) bool) error {
	text, err := os.ReadFile("/proc/self/mounts")
	if err != nil {
		return err
	}
	var errs []error
	for line := range strings.Lines(string(text)) {
		fields := strings.Fields(line)
		if len(fields) < 2 || !strings.HasPrefix(fields[1], prefix) || keep(fields[1]) {
			continue
		}
		d := Disk{Dir: fields[1]}
		_ = d.ioctl("thaw", ioctlThaw, 0) // most are not frozen
		errs = append(errs, unix.Unmount(d.Dir, unix.MNT_DETACH))
	}
	return errors.Join(errs...)
}

// runCommand runs a command and includes its output in the error.
func runCommand(ctx context.Context, name string, args ...string) error {
	if out, err := exec.CommandContext(ctx, name, args...).CombinedOutput(); err != nil {
		return fmt.Errorf("%s: %w: %s", name, err, bytes.TrimSpace(out))
	}
	return nil
}
