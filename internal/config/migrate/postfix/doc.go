// Package postfix reads main.cf and master.cf as Postfix does, and says the same in a
// configuration of ours.
package postfix
