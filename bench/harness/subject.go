package harness

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"time"

	"quorumta/bench/measure"
	"quorumta/internal/testenv"
)

// Subject is a relay under test. It is not safe for concurrent use.
//
// Benchmarks use it to give the same workload to a QuorumTA cluster, the baseline relay and other MTAs.
type Subject interface {
	// Start starts the relay with any data from its previous run, and waits until it accepts mail.
	Start(ctx context.Context) error
	// Stop kills all of the relay's processes and waits for them. It may be started again.
	Stop() error
	// Addresses returns its SMTP addresses.
	Addresses() []string
	// Groups returns one accounting group per node. They are valid from Start to Stop.
	Groups() []*measure.Group
}

// SubjectEnv specifies a subject's directory and next hop.
type SubjectEnv struct {
	// Dir is the subject's own directory, which Stop leaves intact.
	Dir string
	// Hop is the address of the next hop for all mail, host:port.
	Hop string
}

// SubjectKind is a factory for subjects.
type SubjectKind struct {
	// Name labels the subject in tables.
	Name string
	// Durability describes, if known, how a message is stored when it is acknowledged.
	Durability string
	// New creates a subject without starting it.
	New func(SubjectEnv) (Subject, error)
}

// Create creates a subject in a new directory under dir. remove deletes that directory.
func (k SubjectKind) Create(dir, hop string) (s Subject, remove func(), err error) {
	dir, err = os.MkdirTemp(dir, k.Name+"-")
	if err != nil {
		return nil, nil, err
	}
	remove = func() { _ = os.RemoveAll(dir) }
	// Mail servers run some of their processes as other users.
	err = os.Chmod(dir, 0o755)
	if err == nil {
		s, err = k.New(SubjectEnv{Dir: dir, Hop: hop})
	}
	if err != nil {
		remove()
		return nil, nil, fmt.Errorf("%s: %w", k.Name, err)
	}
	return s, remove, nil
}

// TotalUsage returns the total resource usage of a subject.
func TotalUsage(s Subject) (measure.Usage, error) {
	var sum measure.Usage
	for _, g := range s.Groups() {
		u, err := g.Usage()
		if err != nil {
			return sum, err
		}
		sum = sum.Plus(u)
	}
	return sum, nil
}

// WaitBanner waits until the server at address greets with 220, or ctx is done.
func WaitBanner(ctx context.Context, address string) error {
	for {
		err := checkBanner(ctx, address)
		if err == nil {
			return nil
		}
		select {
		case <-time.After(20 * time.Millisecond):
		case <-ctx.Done():
			return fmt.Errorf("no banner at %s: %w", address, errors.Join(ctx.Err(), err))
		}
	}
}

// checkBanner connects, checks for a 220 greeting and sends QUIT.
func checkBanner(ctx context.Context, address string) error {
	var d net.Dialer
	nc, err := d.DialContext(ctx, "tcp", address)
	if err != nil {
		return err
	}
	defer nc.Close()
	if err := nc.SetDeadline(time.Now().Add(2 * time.Second)); err != nil {
		return err
	}
	line := make([]byte, 512)
	n, err := nc.Read(line)
	if err != nil {
		return err
	}
	if n < 3 || string(line[:3]) != "220" {
		return fmt.Errorf("greeted with %q", line[:n])
	}
	_, err = nc.Write([]byte("QUIT\r\n"))
	return err
}

// FreeAddress returns a loopback address with a currently unused port.
func FreeAddress() (string, error) {
	at, err := testenv.FreeAddress()
	return at.String(), err
}
