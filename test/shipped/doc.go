// Package shipped tests the configurations that the project ships: those of init, the examples, the playbook, the
// chart and the containers. It plays the same device sessions against each of them and against Postfix, and allows
// only the differences that docs/internals/postfix-differences.md lists.
package shipped
