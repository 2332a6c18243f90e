//! The CPU time and memory that processes have used, over all their threads.
//!
//! CPU time may come in ticks of 10 ms, so a measured phase should use a second of it.

use anyhow::Context as _;

use rmq_lite_system::os;

/// Processes whose cost is measured together, such as the two JVMs of one Apache server.
#[derive(Clone, Debug, Default)]
pub(super) struct Processes(pub(super) Vec<u32>);

impl Processes {
    /// Returns the user and system time used so far, in microseconds.
    pub(super) fn cpu_us(&self) -> anyhow::Result<u64> {
        self.0.iter().map(|pid| cpu_us(*pid)).sum()
    }

    /// Returns the anonymous memory in KiB (heap and stacks, not mapped files).
    pub(super) fn anonymous_kib(&self) -> anyhow::Result<u64> {
        self.0.iter().map(|pid| anonymous_kib(*pid)).sum()
    }

    /// Says whether there is nothing to measure.
    pub(super) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }
}

/// Returns the CPU time of this process, in microseconds.
pub(super) fn own_cpu_us() -> anyhow::Result<u64> {
    cpu_us(std::process::id())
}

fn cpu_us(pid: u32) -> anyhow::Result<u64> {
    os::cpu_us(pid).with_context(|| format!("cannot read the CPU time of process {pid}"))
}

fn anonymous_kib(pid: u32) -> anyhow::Result<u64> {
    os::anonymous_kib(pid).with_context(|| format!("cannot read the memory of process {pid}"))
}
