// Package e2e tests the quorumta binary from outside. Its tests run commands, start nodes as real processes,
// exchange mail with other mail servers, and follow the procedures in the manual.
//
// The binary is built once for each run, unless QUORUMTA_BIN names one. With -short, no node is started. The tests
// for Ansible, Active Directory and systemd need flags, which their Make targets pass.
package e2e
