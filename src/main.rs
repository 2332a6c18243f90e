//! Chooses the allocator and the memory functions, and calls [`rmq_lite::cli`], which returns the exit code.

#[cfg(target_env = "musl")]
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

#[cfg(all(target_env = "musl", target_arch = "x86_64"))]
rmq_lite_system::replace_memory_functions!();

fn main() -> std::process::ExitCode {
    rmq_lite::cli::main()
}
