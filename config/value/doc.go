// Package value defines the configuration's scalar types, such as durations and sizes, and the structs of its
// smaller sections. Package config drives their validation.
package value
