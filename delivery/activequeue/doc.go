// Package activequeue implements the active queue: the in-memory jobs that are about to be sent, with one queue
// (DestinationQueue) per destination, and the accounting of their workers. It is bounded, and is rebuilt from the due
// index when leadership begins. Jobs that do not fit stay in the index, and the window requests a sweep when
// there is space again.
//
// A queue serves its jobs by priority, then application, age, sender family and sender. When it is full, it drops
// jobs from the longest of these queues, so that no backlog keeps other mail out.
//
// A message is tracked from Admit until it is routed and its last job is Done, so it is routed only once. One
// destination may fill only part of the window, so a failing destination never delays other mail. One mutex
// guards all state.
package activequeue
