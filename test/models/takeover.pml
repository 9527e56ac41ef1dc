/*
 * Leases, claims, delegation and failover, for one recipient in a shard of three replicas.
 * "Rule N" refers to docs/internals/protocol.md.
 *
 * Properties: every duplicate is recorded as in doubt, and at most one leader may deliver.
 *
 * Raft is taken as correct: an event is committed and applied in one step by the newest leader.
 * Its proposer learns of that later. Time is left out, so a process can pause between any two
 * steps, and a lease can end at any moment, but not after the promise on which it rests.
 *
 * Bounds: TERMS, ATTEMPTS (at most 2) and CRASHES. Planted bugs: the macros that start with BUG_.
 */

#define NOBODY 3

mtype = { Pending, InFlight, Delivered,                     /* the recipient */
          Idle, Proposed, Committed, Begun, Marked, Fenced, /* an attempt before the final dot */
          Delegated, Permitted,                             /* the leader and its helper */
          Accepted, Rejected, Broken, Lost }                /* and after it */

/* The replicated state. */
mtype phase = Pending;
byte number, claimant, claim_term, doubts;

typedef Node {
	byte led = 0;        /* the term in which it believes that it leads, or 0 */
	byte lease = NOBODY; /* the follower whose promise sustains its lease */
	bool exclusive;
	bool restarted;      /* since it made the current claim */
	mtype step = Idle;   /* its one attempt, with the attempt's number and term */
	byte attempt, decided;
	bool revoked
}
Node node[3];

/* The step of each attempt's helper. A helper outlives the leader's process and term. */
mtype helper[ATTEMPTS + 1] = Idle;
byte term, leader = NOBODY; /* the newest term and its leader */
byte fenced;                /* the newest term whose leader has become exclusive */
byte copies, crashes;       /* copies counts what the next hop has accepted */
bool one_leader = true, duplicates_in_doubt = true;

#define ME node[_pid]
#define LEADS (leader == _pid && ME.led == term)
#define MAY_DELIVER(n) (node[n].exclusive && node[n].lease != NOBODY)
#define OWNS_CLAIM (phase == InFlight && number == ME.attempt)

/* Rule 25: a lease ends before a successor is exclusive. */
#ifdef BUG_IGNORE_PROMISES
#define PROMISES_EXPIRED true
#else
#define PROMISES_EXPIRED (node[3 - _pid - peer].lease == NOBODY)
#endif

/* Rule 25: the lease is checked before each final dot. */
#ifdef BUG_SKIP_LEASE_CHECK
#define FENCE_OPEN true
#else
#define FENCE_OPEN (MAY_DELIVER(_pid) && ME.led == ME.decided)
#endif

/* Rule 33: "no dot was sent" counts only if the leader was exclusive when it asked. */
#ifdef BUG_ASK_BEFORE_EXCLUSIVE
#define TRUSTS_UNSENT true
#else
#define TRUSTS_UNSENT ME.exclusive
#endif

inline end_attempt() { ME.step = Idle; ME.attempt = 0; ME.decided = 0; ME.revoked = false }
inline step_down(n) { node[n].led = 0; node[n].lease = NOBODY; node[n].exclusive = false }
inline end_claim(next) { phase = next; claim_term = 0; node[claimant].restarted = false; claimant = 0 }
inline doubt() { doubts++; end_claim(Pending) }

/* lead is the leadership of one node, in cooperation with the follower peer. */
inline lead() {
	if
	/* Rule 26: a leader can be elected while the lease of the third node is valid. */
	:: term < TERMS -> step_down(_pid); step_down(peer); term++; leader = _pid; ME.led = term
	/* Rule 25: a delayed acknowledgment can start a lease until a later leader has the follower's report. */
	:: ME.led > 0 && ME.lease == NOBODY && ME.led >= fenced -> ME.lease = peer
	/* Rule 25: the peer ends its own lease and reports. The third node's lease must expire. */
	:: LEADS && !ME.exclusive && PROMISES_EXPIRED -> step_down(peer); ME.exclusive = true; fenced = term
	:: ME.lease != NOBODY -> ME.lease = NOBODY
	:: ME.led > 0 -> step_down(_pid)
	fi
}

/* deliver takes the node's attempt one step further. */
inline deliver() {
	if
	:: ME.step == Idle && MAY_DELIVER(_pid) && phase == Pending && number < ATTEMPTS ->
		ME.step = Proposed; ME.attempt = number + 1; ME.decided = ME.led
	/* Rules 14 and 16: a claim is valid in its own term only, and for a pending recipient. */
	:: ME.step == Proposed && ME.decided == term && phase == Pending && ME.attempt > number ->
		ME.step = Committed; phase = InFlight; number = ME.attempt; claimant = _pid; claim_term = term
	:: ME.step == Committed -> ME.step = Begun /* the process learns of the commit */
	/* The fencing check first marks the dot as sent, and then checks the lease. */
	:: ME.step == Begun && !ME.revoked -> ME.step = Marked
	:: ME.step == Marked && FENCE_OPEN -> ME.step = Fenced
	:: ME.step == Proposed || ME.step == Committed || ME.step == Begun || ME.step == Marked -> end_attempt()
	/* Rule 33: the leader passes the result of its fencing check to a helper, and gets a report or times out. */
	:: ME.step == Fenced -> ME.step = Delegated; helper[ME.attempt] = Permitted
#ifdef BUG_HELPER_SKIPS_PERMIT
	:: ME.step == Begun && helper[ME.attempt] == Idle -> helper[ME.attempt] = Permitted; end_attempt()
#endif
	:: ME.step == Delegated && helper[ME.attempt] != Permitted && helper[ME.attempt] != Idle ->
		ME.step = helper[ME.attempt]; helper[ME.attempt] = Idle
#ifdef BUG_LOST_HELPER_MEANS_UNSENT
	:: ME.step == Delegated -> ME.step = Rejected
#else
	:: ME.step == Delegated -> ME.step = Broken
#endif
	/* The final dot. If the connection breaks, the next hop may or may not have the message. */
	:: ME.step == Fenced -> ME.step = Accepted; copies++
	:: ME.step == Fenced -> ME.step = Broken; copies++
	:: ME.step == Fenced -> ME.step = Broken
	:: ME.step == Fenced -> ME.step = Rejected
	/* Rule 16: Delivered counts for any attempt, and other outcomes only for the current one. */
	:: ME.step == Accepted -> end_claim(Delivered); end_attempt()
	:: ME.step == Rejected && OWNS_CLAIM -> end_claim(Pending); end_attempt()
	:: ME.step == Broken && OWNS_CLAIM -> doubt(); end_attempt()
	:: (ME.step == Rejected || ME.step == Broken || ME.step == Lost) && !OWNS_CLAIM -> end_attempt()
	:: ME.step == Accepted || ME.step == Rejected || ME.step == Broken -> ME.step = Lost /* it cannot be committed */
	fi
}

/* help takes the helper of attempt n one step further. A permission never expires here, because a process can pause after checking it. */
inline help(n) {
	if
	:: helper[n] == Permitted -> helper[n] = Accepted; copies++
	:: helper[n] == Permitted -> helper[n] = Rejected
	/* The helper dies or loses its connection. */
	:: helper[n] != Idle -> helper[n] = Idle
	/* Without an answer from the leader, it records a delivery itself, and nothing else. */
	:: helper[n] == Accepted -> end_claim(Delivered)
	fi
}

/* resolve is the table of rule 33: the leader asks the process that made the current claim. */
#define HOLDER node[claimant]
#define DOT_MARKED (HOLDER.attempt == number && HOLDER.step != Committed && HOLDER.step != Begun && HOLDER.step != Proposed)
inline resolve() {
	if
	:: !HOLDER.restarted && !DOT_MARKED && TRUSTS_UNSENT ->
		HOLDER.revoked = HOLDER.revoked || HOLDER.attempt == number && HOLDER.step == Begun;
		end_claim(Pending)
	/* There is no response, another process responds, or the outcome is lost. */
#ifdef BUG_SILENCE_MEANS_UNSENT
	:: end_claim(Pending)
#else
	:: doubt()
#endif
	fi
}

active [3] proctype process() {
	byte peer;
	do
	:: atomic {
		if
		:: peer = (_pid + 1) % 3
		:: peer = (_pid + 2) % 3
		fi;
		if
		:: lead()
		:: deliver()
		:: _pid <= ATTEMPTS && helper[_pid] != Idle -> help(_pid) /* which process takes the step does not matter */
		:: LEADS && phase == InFlight && (claim_term < term || ME.attempt != number || ME.step == Lost) -> resolve()
		:: crashes < CRASHES ->
			crashes++; ME.restarted = phase == InFlight && claimant == _pid; step_down(_pid); end_attempt()
		:: skip
		fi;
		peer = 0;
		one_leader = MAY_DELIVER(0) + MAY_DELIVER(1) + MAY_DELIVER(2) <= 1;
		assert(one_leader);
		duplicates_in_doubt = copies <= 1 + doubts;
		assert(duplicates_in_doubt)
	}
	od
}
