//go:build cgo

package node

/*
#include <signal.h>
#include <string.h>

// SIGHUP reloads the configuration, but kills a process without a handler, so ignore it
// before the Go runtime starts. Only serve does: other commands end with their terminal.
__attribute__((constructor)) static void early(int argc, char **argv) {
	if (argc > 1 && strcmp(argv[1], "serve") == 0) {
		signal(SIGHUP, SIG_IGN);
	}
}
*/
import "C"
