//! Searches by time in logs whose store times go back, compared with a list of the times.

use std::time::Duration;

use super::*;
use crate::store::checkpoint::SETBACKS_MAX;

const BEGIN_MS: i64 = 1_700_000_000_000;

fn assert_searches(store: &MessageStore, queue_id: i32, stamps: &[i64], random: &mut fastrand::Rng) {
    let mut time = || random.choice(stamps).unwrap_or(&BEGIN_MS) + random.i64(-1..=1);
    for _ in 0..20 {
        let times_ms = time()..time();
        let ranges = store.offsets_stored_in("T", queue_id, 0..i64::MAX, &times_ms);
        let wanted =
            (0..).zip(stamps).filter(|(_, stamp)| times_ms.contains(stamp)).map(|(offset, _)| offset);
        assert_eq!(
            ranges.into_iter().flatten().collect::<Vec<_>>(),
            wanted.collect::<Vec<_>>(),
            "{times_ms:?} in {stamps:?}"
        );

        let after_earlier =
            stamps.iter().rposition(|stamp| *stamp < times_ms.start).map_or(0, |last| last + 1);
        let found = store.offset_by_time("T", queue_id, times_ms.start, Boundary::Lower);
        assert_eq!(found.0, after_earlier as i64, "{} in {stamps:?}", times_ms.start);
    }
}

#[test]
fn searches_are_exact_across_clock_resets_restarts_and_on_a_slave() {
    let seed = std::env::var("SEED").map_or_else(|_| fastrand::u64(..), |seed| seed.parse().unwrap());
    println!("SEED={seed}");
    let (mut random, clock) = (fastrand::Rng::with_seed(seed), Clock::starting_at(BEGIN_MS));
    let (dir, (_slave_dir, slave)) = (fragile::scratch(), fresh());
    let options = options(dir.path());
    let mut store = open_on(Arc::new(Disk), options.clone(), clock.clone());
    let mut stamps = [Vec::new(), Vec::new()];
    for _ in 0..40 {
        for _ in 0..random.u8(..12) {
            match random.u8(..6) {
                0 => clock.return_to(0),
                1 | 2 => clock.travel(Duration::from_mins(random.u64(1..60))),
                _ => {}
            }
            let queue = random.usize(..2);
            stamps[queue].push(put(&store, "T", queue as i32, "x").store_timestamp);
        }
        match random.u8(..3) {
            0 => {
                store.sync_earlier_writes().unwrap();
                flush::stop_within(&store, u64::MAX);
            }
            1 => abort_file::mark_in_use(&Disk, &options.abort_file).unwrap(),
            _ => std::fs::write(&options.abort_file, power_cut::OTHER_START).unwrap(),
        }
        drop(store);
        store = open_on(Arc::new(Disk), options.clone(), clock.clone());
        replicas::follow(&slave, &store).unwrap();
        for (queue_id, stamps) in (0..).zip(&stamps) {
            assert_searches(&store, queue_id, stamps, &mut random);
            assert_searches(&slave, queue_id, stamps, &mut random);
        }
    }
}

#[test]
fn ranges_lose_no_message_when_the_oldest_setbacks_are_forgotten() {
    let (dir, clock) = (fragile::scratch(), Clock::starting_at(BEGIN_MS));
    let store = open_on(Arc::new(Disk), options(dir.path()), clock.clone());
    let forgotten = 10;
    for _ in 0..SETBACKS_MAX + forgotten {
        clock.travel(Duration::from_hours(24));
        put(&store, "T", 0, "ahead");
        clock.return_to(0);
        put(&store, "T", 0, "now");
    }
    let ahead = BEGIN_MS + 12 * 3_600_000..i64::MAX;
    let found: Vec<_> = store.offsets_stored_in("T", 0, 0..i64::MAX, &ahead).into_iter().flatten().collect();
    let (unordered, end) = (2 * forgotten as i64 + 1, 2 * (SETBACKS_MAX + forgotten) as i64);
    assert_eq!(found, (0..end).filter(|offset| *offset < unordered || offset % 2 == 0).collect::<Vec<_>>());
}

#[test]
fn clean_restarts_note_no_setback() {
    let (dir, clock) = (fragile::scratch(), Clock::starting_at(BEGIN_MS));
    for _ in 0..3 {
        let store = open_on(Arc::new(Disk), options(dir.path()), clock.clone());
        put(&store, "T", 0, "x");
        assert_eq!(store.checkpoint.setbacks(), (Vec::new(), true));
        store.sync_earlier_writes().unwrap();
        flush::stop_within(&store, u64::MAX);
    }
}
