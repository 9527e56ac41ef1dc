// Package archtest tests the shape of the code and of its pages. It holds which
// package may import which, which are pure, and the limits on size; gofmt, go vet
// and staticcheck have nothing to say; and what pages say of the code is there. It
// has no other code.
package archtest
