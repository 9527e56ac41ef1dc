// Package recovery implements offline disaster recovery. It bootstraps a new cluster from a backup on each
// initial member (Restore), or from the data of one surviving node (Recover).
//
// Both build a new data directory in a subdirectory of the old one (dataBuilder) and swap it in as the last
// step (installData). An interruption before that step leaves the node unchanged, since a recovery replays the
// log in a copy (storeCopy). During that step the node refuses to start, and rerunning the command resumes
// it, with the result saved in a file (report).
//
// Shards start from a snapshot with a new lineage (PROTOCOL 4). Their mail stays suspended until an operator
// releases it, since it may already have been delivered.
//
// A recovery replaces the old cluster, whose nodes then stand down (PROTOCOL 76). A restore may be a drill next to
// it, and is silent until it is used (Silence).
package recovery
