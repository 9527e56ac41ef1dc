// Package leak tests that a node's memory, goroutines and file descriptors do not grow with the work that it has done.
package leak
