package notify

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"syscall"
	"time"
)

// commandChannel passes notifications to a program.
type commandChannel struct {
	env  Environment
	argv []string
}

// send runs the program. No part of m becomes an argument. The program's output is discarded, since programs such
// as curl print their secrets in error messages.
func (c commandChannel) send(ctx context.Context, m *notification) error {
	input, err := json.Marshal(m)
	if err != nil {
		return err
	}
	cmd := &exec.Cmd{Path: c.argv[0], Args: c.argv, Dir: "/", Stdin: bytes.NewReader(append(input, '\n')), WaitDelay: time.Second}
	cmd.Env = append(os.Environ(),
		"QUORUMTA_ALERT_STATUS="+string(m.Status), "QUORUMTA_ALERT_SEVERITY="+m.Severity,
		"QUORUMTA_ALERT_TITLE="+m.Title, "QUORUMTA_ALERT_TEXT="+m.Text)
	if err := c.env.Start(cmd); err != nil {
		return fmt.Errorf("cannot run the command: %w", err)
	}
	stop := context.AfterFunc(ctx, func() { _ = syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL) })
	err = cmd.Wait()
	killed := !stop()
	switch {
	case err == nil || errors.Is(err, exec.ErrWaitDelay):
		return nil
	case killed:
		return fmt.Errorf("%s did not finish in time", c.argv[0])
	}
	return fmt.Errorf("%s failed: %w", c.argv[0], err)
}
