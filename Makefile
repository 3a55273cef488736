# What people type. Each target installs what it needs first; `scripts/install` says what and why.

.PHONY: help quick-start quick-start-rest setup-hsm setup-approval-workflows create-test-wallets \
        rob screenshots check test test-all attack deny fuzz bench bench-peers packages

help:
	@echo "make quick-start            run everything here, with withdrawals on local Bitcoin, Litecoin and Ethereum chains"
	@echo "make quick-start ONESHOT=1  the same, then stop; exits 0 only if every step succeeded"
	@echo "make quick-start LIGHTNING=1  the same, also with a deposit and a withdrawal over Lightning"
	@echo "make quick-start GETH=1     the same, with geth instead of anvil as the node of Ethereum"
	@echo "make rob                    be root on the server, and try to steal (docs/audit/rob.md)"
	@echo "make screenshots            the same, then replace the pictures in docs/screenshots"
	@echo "make packages               Debian packages and images in target/packages"
	@echo "make check                  format, and lints and unit tests of the libraries"
	@echo "make test                   every test that needs no long build"
	@echo "make test-all               every test"
	@echo "make attack                 let a program invent attacks for a minute; ARGS='--minutes 480' for a night"
	@echo "make deny                   check licences and sources of all dependencies (needs cargo-deny)"
	@echo "make fuzz                   two nights of fuzzing (docs/audit/fuzzing.md)"
	@echo "make setup-hsm              against a running quick-start: a key inside the HSM"
	@echo "make setup-approval-workflows   ... destinations on the allowlist, by quorum"
	@echo "make create-test-wallets    ... a wallet, account and address on each network"
	@echo "make bench                  the benchmarks of docs/performance.md"
	@echo "make bench-peers            compare the log and signatures with other systems (needs Go)"

# Large memory pages make the Rust compiler about 13 % faster.
export MALLOC_CONF = thp:always,metadata_thp:always

QUICKSTART = target/debug/quickstart --root .strongroom

# The programs of the quick start are built without the client for KurrentDB, and without what helps only
# those who change the code. All packages are named each time, so that nothing is compiled twice. The
# libraries in QUICK_UNOPTIMISED aren't optimised, because that takes longer than what the quick start does with them.
quick-start quick-start-rest rob: export CARGO_INCREMENTAL = 0
quick-start quick-start-rest rob: export CARGO_PROFILE_DEV_DEBUG = 0
quick-start quick-start-rest rob: export CARGO_PROFILE_DEV_LTO = off
QUICK_UNOPTIMISED = libsqlite3-sys secp256k1-sys starknet-types-core frost-ed25519 "crypto-bigint@0.7"
QUICK_BUILD = cargo build --locked --no-default-features --features strongroom-signer/default \
	$(foreach crate,$(QUICK_UNOPTIMISED),--config 'profile.dev.package.$(crate).opt-level=0') \
	-p strongroom-cli -p strongroom-signer -p strongroom-replay -p strongroom-tests \
	$(if $(LIGHTNING),-p strongroom-lightning-gate)

quick-start:
	@echo "Installing and building what the first withdrawal needs. The first time, this takes 7 to 11 minutes on two cores."
	@began=$$(date +%s) \
	&& scripts/install softhsm litecoind $(if $(GETH),geth,anvil) -- \
		$(QUICK_BUILD) --bin strongroom --bin strongroom-signer --bin quickstart \
	&& STRONGROOM_BUILT=1 $(if $(GETH),STRONGROOM_ANVIL=$(CURDIR)/.tools/bin/geth-as-anvil) \
		$(QUICKSTART) run --began $$began $(if $(ONESHOT),--oneshot) $(if $(LIGHTNING),--lightning) $(if $(SCREENSHOTS),--screenshots $(SCREENSHOTS))

# What the quick start needs after the first withdrawal. It calls this itself.
quick-start-rest:
	@scripts/install $(if $(LIGHTNING),lightning,bitcoin) -- \
		$(QUICK_BUILD) --bin strongroom-replay $(if $(LIGHTNING),--bin strongroom-lightning-gate)

# The shell gets COMMAND as it was typed, with its dollar signs and quotes.
unexport COMMAND
rob: export ROB_COMMAND := $(value COMMAND)
rob:
	@scripts/install softhsm litecoind anvil rob -- \
		$(QUICK_BUILD) --bin strongroom --bin strongroom-signer --bin strongroom-replay --bin quickstart </dev/null
	@STRONGROOM_BUILT=1 $(QUICKSTART) rob $${ROB_COMMAND:+-- "$$ROB_COMMAND"}

screenshots:
	@scripts/install chromium
	@$(MAKE) --no-print-directory quick-start SCREENSHOTS=docs/screenshots

setup-hsm setup-approval-workflows create-test-wallets:
	@test -x target/debug/quickstart || { echo "no quick start is running: make quick-start" >&2; exit 1; }
	@$(QUICKSTART) $@

check: export RUSTC_WORKSPACE_WRAPPER = $(CURDIR)/scripts/rustc-with-clippy
check:
	cargo fmt --all --check
	@scripts/install softhsm opensc acl
	cargo test --locked --workspace --exclude strongroom-store-kurrentdb --no-default-features --features strongroom-signer/default --lib

test:
	cargo fmt --all --check
	scripts/test

test-all:
	cargo fmt --all --check
	scripts/test --all

attack:
	cargo run --locked --profile attack -p strongroom-attack -- $(ARGS)

packages:
	scripts/package

deny:
	@command -v cargo-deny >/dev/null || { echo "cargo-deny is missing: cargo install cargo-deny --locked" >&2; exit 1; }
	cargo deny check

# The seconds of one night. The threshold protocols get the first one, and all other targets the second.
NIGHT = 28800
fuzz:
	scripts/fuzz $(NIGHT) dkls round
	scripts/fuzz $(NIGHT) others

bench:
	@scripts/install
	scripts/bench

bench-peers:
	@scripts/install softhsm
	scripts/bench-peers
