//! Integration tests: a real server on port 0, driven by frames and by our own client.
#![allow(missing_docs, clippy::unwrap_used)] // helpers of tests are not marked as tests

mod administration;
mod assignment;
mod broker_slots;
mod cli;
mod compatibility;
mod console;
mod dledger;
mod dlq;
mod events;
mod faults;
mod first_sight;
mod fuzz_corpus;
mod golden;
mod ha;
mod ha_sim;
mod ha_slaves;
mod journey;
mod kill;
mod kit;
mod lessons;
mod permissions;
mod plain;
mod race;
mod registration;
mod requests;
mod scarcity;
mod store;
mod teaching;
mod terminal;
mod tidy;
mod tools;
mod updates;
mod web;
