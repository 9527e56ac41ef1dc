// Package exim reads Exim's configuration, expands what can be known before there is
// mail, and says the rest in the language of ours.
package exim
