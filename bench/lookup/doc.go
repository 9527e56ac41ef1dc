// Package lookup measures the response time of "quorumta search".
package lookup
