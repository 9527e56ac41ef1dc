// Package far benchmarks clusters over a simulated WAN. Each node runs in its own network namespace (package
// netns) with added latency between nodes. Clients and next hops have no added latency.
package far
