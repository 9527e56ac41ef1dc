package inject

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"
)

const (
	volumeSizeBytes = 16 << 30
	// throttleFile takes "major:minor writes", where 0 means unlimited.
	throttleFile = "/sys/fs/cgroup/blkio/blkio.throttle.write_iops_device"
	// completedWrites is the index of that counter in a block device's stat file.
	completedWrites = 4
)

// Volume is a mounted ext4 file system. It is not safe for concurrent use.
//
// It emulates a cloud volume, which allows a fixed number of writes per second, counts adjacent blocks that are
// written together as one write, and has no write cache to flush. The kernel's throttle counts writes before it merges
// them, which would charge a server for every block of the ext4 journal. A volume therefore stacks two loop devices:
// the upper one merges, and the lower one is throttled.
type Volume struct {
	throttledDevice string // name of the lower loop device
	undo            []func() error

	// These are set by Limit.
	writesPerSecond int
	limitedAt       time.Time
	writesBefore    int
}

// VolumesAvailable returns an error if volumes cannot work on this machine.
func VolumesAvailable() error {
	return errors.Join(DisksAvailable(), ThrottleAvailable())
}

// MountVolume creates an empty volume without a limit at dir. Its image is a sparse file next to dir.
func MountVolume(dir string) (*Volume, error) {
	v := &Volume{}
	if err := v.mount(dir); err != nil {
		return nil, errors.Join(fmt.Errorf("create a volume at %s: %w", dir, err), v.Close())
	}
	return v, nil
}

func (v *Volume) mount(dir string) error {
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return err
	}
	image := dir + ".img"
	if err := os.WriteFile(image, nil, 0o600); err != nil {
		return err
	}
	v.undo = append(v.undo, func() error { return os.Remove(image) })
	if err := os.Truncate(image, volumeSizeBytes); err != nil {
		return err
	}
	if _, err := commandOutput("mkfs.ext4", "-q", "-E", "lazy_itable_init=1,lazy_journal_init=1", image); err != nil {
		return err
	}
	lower, err := v.attach(image)
	if err != nil {
		return err
	}
	v.throttledDevice = filepath.Base(lower)
	upper, err := v.attach("--direct-io=on", lower)
	if err != nil {
		return err
	}
	if err := v.disableWriteCache(filepath.Base(upper)); err != nil {
		return err
	}
	if _, err := commandOutput("mount", "-o", "noinit_itable", upper, dir); err != nil {
		return err
	}
	v.undoWith("umount", dir)
	return os.Remove(filepath.Join(dir, "lost+found"))
}

// attach sets up a loop device and returns its path.
func (v *Volume) attach(args ...string) (string, error) {
	device, err := commandOutput("losetup", append([]string{"--find", "--show"}, args...)...)
	if err != nil {
		return "", err
	}
	v.undoWith("losetup", "--detach", device)
	return device, nil
}

// disableWriteCache stops the kernel from sending flushes to a device. Close reverts the setting, which would
// otherwise apply to the device's next user.
func (v *Volume) disableWriteCache(device string) error {
	setting := filepath.Join("/sys/block", device, "queue/write_cache")
	if err := os.WriteFile(setting, []byte("write through"), 0); err != nil {
		return err
	}
	v.undo = append(v.undo, func() error { return os.WriteFile(setting, []byte("write back"), 0) })
	return nil
}

// undoWith registers a command for Close.
func (v *Volume) undoWith(name string, args ...string) {
	v.undo = append(v.undo, func() error {
		_, err := commandOutput(name, args...)
		return err
	})
}

// Limit throttles the volume until RemoveLimit.
func (v *Volume) Limit(writesPerSecond int) error {
	if err := v.setThrottle(writesPerSecond); err != nil {
		return err
	}
	v.writesPerSecond = writesPerSecond
	v.limitedAt = time.Now()
	var err error
	v.writesBefore, err = v.countWrites()
	return err
}

// RemoveLimit ends the throttling. It returns an error if the kernel has not enforced the limit.
func (v *Volume) RemoveLimit() error {
	limit := v.writesPerSecond
	if limit == 0 {
		return nil
	}
	v.writesPerSecond = 0
	total, err := v.countWrites()
	if err := errors.Join(err, v.setThrottle(0)); err != nil {
		return err
	}
	// The throttle grants its writes in advance, a fraction of a second at a time.
	elapsed := time.Since(v.limitedAt) + 200*time.Millisecond
	rate := float64(total-v.writesBefore) / elapsed.Seconds()
	if rate > float64(limit) {
		return fmt.Errorf("the disk did %.0f writes per second despite its limit of %d; run the benchmark in the root blkio cgroup", rate, limit)
	}
	return nil
}

func (v *Volume) setThrottle(writesPerSecond int) error {
	number, err := os.ReadFile(filepath.Join("/sys/block", v.throttledDevice, "dev"))
	if err != nil {
		return err
	}
	return os.WriteFile(throttleFile, fmt.Appendf(nil, "%s %d", bytes.TrimSpace(number), writesPerSecond), 0)
}

// countWrites returns the number of writes that the throttled device has completed.
func (v *Volume) countWrites() (int, error) {
	text, err := os.ReadFile(filepath.Join("/sys/block", v.throttledDevice, "stat"))
	if err != nil {
		return 0, err
	}
	fields := strings.Fields(string(text))
	if len(fields) <= completedWrites {
		return 0, fmt.Errorf("unexpected statistics for %s: %q", v.throttledDevice, text)
	}
	return strconv.Atoi(fields[completedWrites])
}

// Close unmounts and deletes the volume, which must not be in use.
func (v *Volume) Close() error {
	err := v.RemoveLimit()
	for _, undo := range slices.Backward(v.undo) {
		err = errors.Join(err, undo())
	}
	v.undo = nil
	return err
}

// commandOutput runs a command and returns its trimmed standard output.
func commandOutput(name string, args ...string) (string, error) {
	var stderr bytes.Buffer
	cmd := exec.Command(name, args...)
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	if err != nil {
		return "", fmt.Errorf("%s: %w: %s", name, err, bytes.TrimSpace(stderr.Bytes()))
	}
	return string(bytes.TrimSpace(out)), nil
}
