// Package header takes the header of a message apart and puts it together
// again. Every octet of a field that nobody edits stays as it was: signatures
// depend on it. Of values it reads lists of addresses alone.
package header
