// Package taint keeps what strangers wrote apart from what an administrator wrote,
// within one text.
//
// A text that an expression has made is read afterwards: as a list of addresses, a
// command, a path. What an administrator wrote in the expression means there what it
// always means; what strangers wrote is only ever text. So each character that means
// something in one of these places is marked where it comes from a fact: it is replaced
// by one of a private plane of Unicode, character for character, which no reader takes
// for anything but a letter.
package taint
