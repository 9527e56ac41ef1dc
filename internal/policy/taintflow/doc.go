// Package taintflow has expressions tell what their result is made of: what comes from facts
// is marked in it, and means nothing but itself to whoever reads the result.
package taintflow
