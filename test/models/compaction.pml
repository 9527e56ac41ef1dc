/*
 * Log compaction, snapshots and witnesses, in one shard of two full replicas and a witness.
 * "Rule N" refers to docs/internals/protocol.md.
 *
 * Property: after any history, any two of the three replicas can elect a full replica that has
 * every committed entry. Only if the witness has reached cluster.log_keep may they wait instead.
 *
 * An election, and an RPC with its response, are one step each. A replica that is down or
 * partitioned is one that takes no step for a while.
 *
 * Bounds: ENTRIES in a log and TERMS. Planted bugs: the macros that start with BUG_.
 */

#define WITNESS 2
#define SLOTS (ENTRIES + 3) /* index 0, and the first entries of two leaders in check_majority */

typedef Replica {
	byte term;
	bool leads;
	byte log[SLOTS]; /* the term of each entry; compacted entries remain for comparison only */
	byte last;
	byte compacted;  /* entries up to this index are deleted */
	byte snapshot;   /* index of the newest snapshot, whose metadata has that entry's term */
	byte applied;
	bool blank       /* it has installed a snapshot that contained no mail */
}
Replica r[3];
byte committed[SLOTS]; /* the term of each committed entry */
byte commit;
bool over_limit; /* the witness has deleted an entry that another replica may need */
hidden byte i, k, match, round, server, caught_up, available, has_all_mail; /* not part of the state */

#define MAX(a, b) ((a) > (b) -> (a) : (b))
#define MIN(a, b) ((a) < (b) -> (a) : (b))
#define LAST_TERM(n) r[n].log[r[n].last]
#define UP_TO_DATE(a, b) (LAST_TERM(a) > LAST_TERM(b) || LAST_TERM(a) == LAST_TERM(b) && r[a].last >= r[b].last)

/* An append names the term of the entry before it. Rule 48: the log keeps that term for its first entry. */
#ifdef BUG_FORGET_PREVIOUS_TERM
#define CAN_APPEND_AFTER(n, at) (at > r[n].compacted || at == r[n].compacted && (at == 0 || at == r[n].snapshot))
#else
#define CAN_APPEND_AFTER(n, at) (at >= r[n].compacted)
#endif

/* Rule 48: a witness never sends a snapshot. */
#ifdef BUG_WITNESS_SENDS_SNAPSHOT
#define SENDS_SNAPSHOTS(n) true
#else
#define SENDS_SNAPSHOTS(n) (n != WITNESS)
#endif

/* Rule 9: a full replica may give up on the others. Rule 48: a witness keeps what they have not applied. */
#ifdef BUG_WITNESS_COMPACTS_EARLY
#define MAY_DELETE(n, at) (at < r[n].snapshot)
#else
#define MAY_DELETE(n, at) (at < r[n].snapshot && (n != WITNESS || at < MIN(r[0].applied, r[1].applied)))
#endif

inline append(n) {
	r[n].last++;
	r[n].log[r[n].last] = r[n].term
}

/* Rule 28: a new leader begins its term with an entry. */
inline elect(n, voter) {
	r[n].term = MAX(r[n].term, r[voter].term) + 1;
	r[voter].term = r[n].term;
	r[n].leads = true;
	r[voter].leads = false;
	append(n)
}

/* copy_log makes the follower's log equal to the leader's up to index end, and deletes the rest. */
inline copy_log(leader, follower, end) {
	for (i : 1 .. SLOTS - 1) {
		r[follower].log[i] = (i <= end -> r[leader].log[i] : 0)
	}
	r[follower].last = end
}

/* replicate sends the follower the next entry that it lacks, a snapshot, or only the commit index. */
inline replicate(leader, follower) {
	r[follower].term = r[leader].term;
	r[follower].leads = false;
	match = 0;
	do
	:: match < MIN(r[leader].last, r[follower].last) && r[leader].log[match + 1] == r[follower].log[match + 1] -> match++
	:: else -> break
	od;
	if
	:: CAN_APPEND_AFTER(leader, match) ->
		if
		:: match < r[leader].last ->
			assert(match >= r[follower].applied); /* an applied entry is never replaced */
			match++;
			copy_log(leader, follower, match)
		:: else
		fi;
		r[follower].applied = MAX(r[follower].applied, MIN(match, r[leader].applied));
		if /* two of three replicas have an entry of the leader's term */
		:: r[leader].log[match] == r[leader].term && match > r[leader].applied ->
			r[leader].applied = match;
			for (i : 1 .. match) {
				assert(i > commit || committed[i] == r[leader].log[i]);
				committed[i] = r[leader].log[i]
			}
			commit = MAX(commit, match)
		:: else
		fi
	:: !CAN_APPEND_AFTER(leader, match) && SENDS_SNAPSHOTS(leader) && match < r[leader].snapshot ->
		/* Rules 5 and 6: the snapshot replaces the log. Rule 48: a witness keeps only its metadata. */
		k = r[leader].snapshot;
		copy_log(leader, follower, k);
		r[follower].compacted = k;
		r[follower].snapshot = k;
		r[follower].applied = k;
		r[follower].blank = follower != WITNESS && (leader == WITNESS || r[leader].blank)
	:: else /* the leader cannot help this follower */
	fi
}

/* check_majority lets two replicas recover by themselves. Replica n is at least as up to date as peer. */
inline check_majority(n, peer) {
	elect(n, peer);
	for (round : 0 .. r[n].last) { /* one round for each entry, and one for the commit index */
		if
		:: r[peer].applied < r[n].last -> replicate(n, peer)
		:: else
		fi
	}
	caught_up = r[n].applied == r[n].last;
	available = caught_up || n == WITNESS && over_limit;
	assert(available);
	server = (n == WITNESS -> peer : n); /* rule 48: a witness transfers leadership */
	has_all_mail = !caught_up || !r[server].blank && r[server].applied >= commit;
	assert(has_all_mail)
}

/* forget makes all runs end in one state, so that the search need not store their results. */
inline forget() {
	for (k : 0 .. 2) {
		copy_log(0, k, 0);
		r[k].term = 0; r[k].leads = false; r[k].compacted = 0; r[k].snapshot = 0; r[k].applied = 0; r[k].blank = false
	}
	for (i : 1 .. SLOTS - 1) {
		committed[i] = 0
	}
	commit = 0; over_limit = false; a = 0; b = 0
}

active proctype shard() {
	byte a, b;
	do
	:: atomic {
		select(a : 0 .. 2);
		if
		:: b = (a + 1) % 3
		:: b = (a + 2) % 3
		fi;
		if
		:: d_step { UP_TO_DATE(a, b) && MAX(r[a].term, r[b].term) < TERMS && r[a].last < ENTRIES -> elect(a, b) }
		:: d_step { r[a].leads && a != WITNESS && r[a].last < ENTRIES -> append(a) }
		:: d_step { r[a].leads && r[a].term >= r[b].term -> replicate(a, b); skip }
		:: r[a].snapshot < r[a].applied -> r[a].snapshot = r[a].applied /* rules 1 and 2 */
		:: MAY_DELETE(a, r[a].compacted + 1) -> r[a].compacted++
		:: a == WITNESS && r[a].compacted + 1 < r[a].snapshot && !MAY_DELETE(a, r[a].compacted + 1) ->
			r[a].compacted++;
			over_limit = true
		:: d_step { UP_TO_DATE(a, b) -> check_majority(a, b); forget() }; break
		:: skip
		fi;
		a = 0;
		b = 0
	}
	od
}
