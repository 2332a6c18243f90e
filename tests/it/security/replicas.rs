//! Users and policies on slaves and Raft members, and in seeds, exports and snapshots.
