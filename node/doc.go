// Package node builds the components of one node from its configuration, runs them, and shuts them down without
// losing mail. Load and Check use the same construction without starting a node.
//
// One goroutine wires, reloads and stops the node. A reload applies a configuration completely or not at all. Each
// component runs in its own goroutine.
//
// The package also opens the listening sockets (TCP ports, Unix sockets and sockets passed by systemd), and wires up
// the API for applications, the web UI, the alert watcher and outbound TLS policy (DNS, MTA-STS and TLS reporting).
// To apply settings that take effect only at startup, it re-executes the binary in the same process. In a container
// it acts as init.
package node
