package e2e

import (
	"flag"
	"fmt"
	"os"
	"testing"
	"time"

	"quorumta/internal/testenv"
)

// binary is the path of the quorumta binary, built once for all tests in this package.
var binary string

// sharedDir holds the programs that several tests use.
var sharedDir string

// waitTimeout limits waits for something that must happen eventually. It allows for a heavily loaded machine.
const waitTimeout = 3 * time.Minute

// compatData is the directory with the configuration, metrics and stored data of earlier releases.
const compatData = "../compat/testdata/"

func TestMain(m *testing.M) {
	dir, err := os.MkdirTemp("", "quorumta")
	if err != nil {
		panic(err)
	}
	sharedDir = dir
	if binary, err = testenv.FindOrBuildBinary(dir); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
	// The tests mostly wait for nodes, so run more of them in parallel than there are cores.
	flag.Parse()
	if f := flag.Lookup("test.parallel"); f.Value.String() == f.DefValue {
		_ = f.Value.Set("4")
	}
	// go test does not know that the results depend on the binary's source. Without this log, it caches none.
	if err := flag.Set("test.testlogfile", ""); err != nil {
		panic(err)
	}
	status := m.Run()
	_ = os.RemoveAll(dir)
	os.Exit(status)
}
