// Package container tests the container image and the Compose file under Podman, with the commands of the manual.
//
// "make container" runs the tests on the private host that the script engine creates. Elsewhere they are skipped.
package container
