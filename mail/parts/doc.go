// Package parts looks at the content of a message as rules do: its fields, its parts with
// their names, types and sizes, the names of the files in zip archives, and its longest
// line.
//
// Content is read once, as a stream, and takes little memory however large it is. Where
// programs that people read mail with differ about what a part is called, it has each of
// these names: what is forbidden is found by whichever name it would be opened. Content that
// cannot be told apart into parts is ErrMalformed.
package parts
