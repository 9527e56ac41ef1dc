// Package presenter makes sentences of what the admin API answers: headlines, timelines,
// reasons. It asks nobody and looks at no clock.
//
// What strangers wrote never mixes with our own words: a Line keeps them apart, so that
// a page can mark one and escape both.
package presenter
