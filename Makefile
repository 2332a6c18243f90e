# make start           builds and starts a server on 127.0.0.1:9876
# make test            format, unit, property and integration tests, and a scenario with a real Java client
# make test-all        the same, then lints for all systems, earlier releases, all real clients, the console, the libraries,
#                      the packages, hand-over and replication with a real Apache RocketMQ, and the container image
# make test-platforms  links all five platforms; runs the Windows binary under Wine and the arm64 one under qemu
# make check           format, lints, Rust tests, the console and the dependencies
# make dist            builds every package into dist/
# make bench           the same load on rmq-lite, on Apache RocketMQ and on a do-nothing server; BENCH=growth, BENCH=all
#                      or names from `python3 -m benches list` select other loads
# make instructions    compares the instruction counts of a send, a pull and a gRPC call with the record; UPDATE=1 records

CARGO ?= cargo
PROFILE ?= release
TARGET_DIR := $(abspath $(or $(CARGO_TARGET_DIR),target))
# BUILD_TARGET=x86_64-unknown-linux-musl builds and tests the static binary of the container image instead.
BIN = $(TARGET_DIR)/$(if $(BUILD_TARGET),$(BUILD_TARGET)/)$(PROFILE)/rmq-lite

# What `make test-all` adds to `make test`, after `lints`, `cargo-install` and `remoting-clients`: three lists that can run side by
# side. The first two take equally long.
USER_STEPS := other-clients libraries packages
PEER_STEPS := ui handover mixed proto releases verdicts instructions image
# These share cargo's debug directory, so one follows the other.
CARGO_STEPS := portable temporary race pgo lints-platforms dependencies
STEPS := lints cargo-install remoting-clients $(USER_STEPS) $(PEER_STEPS) $(CARGO_STEPS)

.PHONY: start compilers build test test-all test-platforms check steps format rust scenario clients $(STEPS) dist bench docker clean

start: build
	@exec $(BIN) start

compilers:
	@command -v $(CARGO) > /dev/null || { echo "cargo is missing: install Rust 1.100 or newer (rustup, or your system's package)"; exit 1; }
	@command -v cc > /dev/null || { echo "a C compiler is missing: install gcc or clang; Rust links with it, and TLS has parts in C"; exit 1; }

build: compilers
	$(if $(BUILD_TARGET),TARGET_CC=musl-gcc) $(CARGO) build --profile $(PROFILE) --locked --bin rmq-lite $(if $(BUILD_TARGET),--target $(BUILD_TARGET))

test: format rust scenario

test-all: test $(STEPS)

check: format lints rust ui dependencies

# The lists, a line each.
steps:
	@echo $(USER_STEPS)
	@echo $(PEER_STEPS)
	@echo $(CARGO_STEPS)

format:
	$(CARGO) fmt --all --check

lints:
	$(CARGO) clippy --all-targets --quiet -- -D warnings
	./tests/lint.sh

lints-platforms:
	./tests/platforms/lint.sh

rust:
	$(CARGO) test --quiet

# `cargo test` has built this binary.
scenario: rust
	./tests/platforms/scenario.sh $(TARGET_DIR)/debug/rmq-lite

# The store's tests without the system calls that only Linux has, less the tests of those calls themselves.
portable:
	RMQ_LITE_TEST_PORTABLE=1 $(CARGO) test --quiet --lib -- store:: inspect:: os:: --skip _is_given_back --skip a_full_volume_refuses \
		--skip small_flushes_write_little

# The tests of store, broker and gRPC on temporary stores, less those that look at files or need failing flushes.
READ_FILES := power_cut tests::unsaved reset_in_the_broker timer::tests::restarts by_request saved_before assignment::tests::modes \
	cannot_be_saved places_of_their_own
temporary:
	RMQ_LITE_TEST_TEMPORARY=1 $(CARGO) test --quiet --lib -- $(addprefix store::tests::,basics lmq replicas) broker:: proxy:: \
		$(addprefix --skip=,$(READ_FILES))

# Finds what happens once in thousands of resets and restores.
race: build
	RACE_ROUNDS=10000 RACE_PROGRAM=$(BIN) $(CARGO) test --quiet --test it -- resets_among_busy_clients

test-platforms:
	./tests/platforms/run.sh

proto:
	./tests/proto/run.sh

ui: build
	RMQ_LITE_BIN=$(BIN) ./tests/ui/run.sh

packages: build
	RMQ_LITE_BIN=$(BIN) ./tests/packages/run.sh

# `cargo test` builds the examples, so after `make test` there is nothing to compile.
pgo: build
	$(CARGO) test --quiet --no-run
	RMQ_LITE_BIN=$(BIN) ./tests/packages/pgo.sh $(TARGET_DIR)/debug/examples/grpc

cargo-install: build
	BUILD_TARGET=$(BUILD_TARGET) ./tests/packages/cargo-install.sh

dist:
	./packaging/dist.sh

dependencies:
	./tests/dependencies.sh

clients: remoting-clients other-clients

remoting-clients: build
	RMQ_LITE_BIN=$(BIN) ./tests/clients/run.sh java-5.5.0 java-5.3.3 java-4.9.8 go

other-clients: build
	RMQ_LITE_BIN=$(BIN) ./tests/clients/run.sh first-steps grpc lessons kill-loop raft-kill-loop

releases: build
	cd tests/releases && RMQ_LITE_BIN=$(BIN) python3 -m unittest

verdicts:
	python3 -m unittest tests/bench_verdicts.py

instructions: build
	RMQ_LITE_BIN=$(BIN) BUILD_TARGET=$(BUILD_TARGET) python3 -m tests.instructions
	RMQ_LITE_BIN=$(BIN) python3 -m unittest tests/static_build.py

libraries: build
	RMQ_LITE_BIN=$(BIN) ./clients/test.sh

handover: build
	RMQ_LITE_BIN=$(BIN) ./tests/handover/run.sh

mixed: build
	RMQ_LITE_BIN=$(BIN) ./tests/mixed/run.sh

image: build
	$(if $(BUILD_TARGET),RMQ_LITE_BIN=$(BIN)) ./tests/image/run.sh

# Built like the packages, but for this machine's own C library unless BUILD_TARGET says otherwise.
bench: PROFILE := dist
bench: compilers
	binary=$$(CARGO="$(CARGO)" DIST_PROFILE=$(PROFILE) ./packaging/build.sh $(or $(BUILD_TARGET),$$(rustc --print host-tuple))) && \
	mkdir -p "$(TARGET_DIR)/bench" && ln -sf "$$binary" "$(TARGET_DIR)/bench/rmq-lite"
	CARGO="$(CARGO)" DIST_PROFILE=$(PROFILE) ./tools/bench/build.sh "$(TARGET_DIR)/bench"
	python3 -m benches run --binary "$(TARGET_DIR)/bench/rmq-lite" --tools "$(TARGET_DIR)/bench/tools" $(BENCH)

docker:
	docker build -t rmq-lite .

clean:
	$(CARGO) clean
