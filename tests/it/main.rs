//! Integration tests: a real server on port 0, driven by frames and by our own client.
#![allow(missing_docs, clippy::unwrap_used)] // helpers of tests are not marked as tests

mod acknowledged;
mod administration;
#[cfg(unix)]
mod apache_scripts;
mod assignment;
mod backends;
mod broker_restarts;
mod broker_slots;
mod chaos;
mod cli;
mod cli_reference;
mod clock_reset;
mod compatibility;
mod console;
mod contract;
mod dledger;
mod dlq;
mod durability;
mod environment;
mod ephemeral;
mod error_codes;
mod events;
mod exercises;
mod export;
mod faults;
mod figures;
mod files;
mod first_sight;
#[cfg(unix)]
mod following;
#[cfg(target_os = "linux")]
mod free_ports;
mod fuzz_corpus;
mod golden;
mod grpc_limits;
#[cfg(target_os = "linux")]
mod grpc_threads;
mod grpc_types;
mod ha;
mod ha_sim;
mod ha_slaves;
mod help;
mod http_limits;
mod journey;
mod kill;
mod kit;
#[cfg(unix)]
mod lessons;
mod lite;
mod lmq;
mod message_states;
mod message_types;
mod missing_broker;
mod model;
#[cfg(unix)]
mod mqproxy;
#[cfg(unix)]
mod permissions;
mod plain;
#[cfg(unix)]
mod pty;
mod race;
mod raft_waits;
mod readers;
mod registration;
mod releases;
mod remote_lookup;
mod requests;
mod run;
#[cfg(unix)]
mod scarcity;
mod screen;
mod security;
mod seed_backup;
mod selection;
#[cfg(unix)]
mod signals;
mod slave_deletions;
mod store;
mod strict;
mod surfaces;
mod teaching;
mod terminal;
mod tidy;
mod tools;
mod unfinished_restore;
mod updates;
mod user_text;
mod verdicts;
mod web;
mod wording;
