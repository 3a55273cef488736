# What users type. Each target installs what it needs first; `scripts/install` says what and why.

.PHONY: help quick-start sandbox demo example stop setup-hsm setup-approval-workflows create-test-wallets rob screenshots \
        regenerate docs lint test test-docs test-e2e test-slow test-all attack deny fuzz mutants bench bench-all bench-peers packages

help:
	@echo "make quick-start               start the sandbox, with a tour of withdrawals on Bitcoin, Litecoin and Ethereum"
	@echo "     ONESHOT=1                 ... stop after the last step; exits 0 only if every step succeeded"
	@echo "     LIGHTNING=1               ... with a deposit and a withdrawal over Lightning"
	@echo "     GETH=1                    ... with geth instead of anvil as the Ethereum node"
	@echo "     BITCOIND=1                ... with Bitcoin Core instead of btcd as the Bitcoin node"
	@echo "make sandbox                   start the same local deployment without the tour"
	@echo "make demo                      list the scenarios: cold storage, failures, audits"
	@echo "     SCENARIO=halt             ... play one on the running deployment"
	@echo "make example                   run the example exchange, which uses the Python SDK, in a sandbox of its own"
	@echo "make stop                      stop the deployment"
	@echo "make setup-hsm                 install and check SoftHSM; in a running deployment, generate a key in it"
	@echo "make setup-approval-workflows  add test destinations to the allowlist by quorum"
	@echo "make create-test-wallets       create a wallet, an account and a deposit address on each network"
	@echo "make rob                       get a root shell on the server, and try to steal (docs/start/attack.md)"
	@echo "make screenshots               replace the pictures in docs/screenshots"
	@echo "make regenerate                update the fixtures, the generated documents and the SDKs' models"
	@echo "     FORMATS=1                 ... also those of stored formats (docs/internals/fixtures.md)"
	@echo "make docs                      build the documentation site in target/docs/site, and check its links"
	@echo "make lint                      rustfmt, shellcheck, clippy, and the dependencies' bans, licenses and sources"
	@echo "make test                      unit, property, conformance and API tests, and end-to-end withdrawals"
	@echo "make test-exhaustive           exhaustive sweeps, doc tests, the Rust SDK, and a build of the KurrentDB backend"
	@echo "make test-docs                 check the site's search and diagrams in a browser"
	@echo "make test-e2e                  the other end-to-end and browser tests that CI runs"
	@echo "make test-slow                 those that don't fit into CI's hour"
	@echo "make test-all                  everything, for hours; PARTS='vault geth' runs only those (CONTRIBUTING.md)"
	@echo "make attack                    run the attack simulator for a minute; ARGS='--minutes 480' for a night"
	@echo "make deny                      check the dependencies for advisories and yanked versions, besides what lint checks"
	@echo "make fuzz                      fuzz each decoder for ten CPU minutes in total; resumable (docs/internals/fuzzing.md)"
	@echo "make mutants                   list the changes to signers' checks that no test notices (docs/internals/mutation-testing.md)"
	@echo "make bench                     measure a production deployment, and plot the results"
	@echo "make bench-all                 all benchmarks of docs/reference/benchmarks.md (hours)"
	@echo "make bench-peers               compare the log and signatures with other systems"
	@echo "make packages                  Debian packages and images in target/packages"

SANDBOX = $(or $(CARGO_TARGET_DIR),target)/debug/strongroom-sandbox

# These start with a Python script, or with Cargo.
.PHONY: toolchain
docs regenerate test-exhaustive test-docs test-e2e test-slow test-all attack fuzz mutants packages: toolchain
toolchain:
	@scripts/install rust build

quick-start:
	@scripts/build binaries softhsm litecoind $(if $(GETH),geth,anvil) safe $(if $(LIGHTNING),lightning,$(if $(BITCOIND),bitcoind,bitcoin))
	@$(if $(GETH),STRONGROOM_ANVIL=$(CURDIR)/.tools/bin/geth-as-anvil) $(if $(BITCOIND),STRONGROOM_BITCOIND=$(CURDIR)/.tools/bitcoin-core/bitcoind) \
		$(SANDBOX) --tour $(if $(LIGHTNING),--lightning) \
		$(if $(ONESHOT),--oneshot,--detach)

sandbox:
	@scripts/build binaries softhsm litecoind anvil safe bitcoin
	@$(SANDBOX) --detach

# This doesn't rebuild, because the running deployment admits only its own build of the signer.
demo:
	@test -x $(SANDBOX) || { echo "Start the deployment first, with: make quick-start" >&2; exit 1; }
	@$(if $(filter regulator,$(SCENARIO)),scripts/install postgres)
	@$(SANDBOX) demo $(SCENARIO)

example:
	@scripts/build binaries softhsm litecoind anvil safe bitcoin python_sdk
	@STRONGROOM_SANDBOX=$(SANDBOX) .tools/sdk/bin/python examples/exchange/exchange.py

stop:
	@if [ -x $(SANDBOX) ]; then $(SANDBOX) stop; else echo "No deployment is running."; fi

setup-hsm:
	@scripts/setup-hsm

setup-approval-workflows create-test-wallets:
	@test -x $(SANDBOX) || { echo "No deployment is running. Start one with: make quick-start" >&2; exit 1; }
	@$(SANDBOX) $@

# The shell gets COMMAND as it was typed, with its dollar signs and quotes.
unexport COMMAND
rob: export ROB_COMMAND := $(value COMMAND)
rob:
	@scripts/build binaries softhsm litecoind anvil rob </dev/null
	@$(SANDBOX) rob $${ROB_COMMAND:+-- "$$ROB_COMMAND"}

screenshots:
	@scripts/install chromium
	@$(MAKE) --no-print-directory quick-start
	@trap '$(SANDBOX) stop' EXIT; cargo build --quiet --locked --example test_features --bin screenshots \
		&& $(dir $(SANDBOX))screenshots docs/screenshots

regenerate:
	@scripts/regenerate $(if $(filter 1,$(FORMATS)),--formats)

docs:
	@scripts/docs

test-docs:
	@scripts/docs --browser

lint:
	@scripts/lint

test:
	@scripts/build tests default_tier
	@scripts/test

.PHONY: test-exhaustive
test-exhaustive:
	@scripts/test exhaustive

test-e2e:
	@scripts/test e2e

test-slow:
	@scripts/test slow

test-all:
	@scripts/test all $(PARTS)

attack:
	cargo run --locked --profile attack -p strongroom-attack -- $(ARGS)

packages:
	scripts/package

deny:
	@scripts/install cargo_deny
	.tools/cargo-deny/bin/cargo-deny --locked --workspace check

# The total for each target, over all runs.
CPU_SECONDS = 600
fuzz:
	scripts/fuzz $(CPU_SECONDS)

mutants:
	@scripts/install tree_sitter
	.tools/tree-sitter/bin/python scripts/mutants $(TESTS)

bench:
	@scripts/install softhsm litecoind postgres anvil safe bitcoin python_sdk matplotlib
	scripts/bench production

bench-all:
	@scripts/install
	@scripts/install matplotlib
	scripts/bench

bench-peers:
	@scripts/install softhsm
	scripts/bench-peers
