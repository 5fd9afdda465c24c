# Garrison. `make demo` shows the product at its main job; `make test` runs the tests. Both install what they need.
SHELL := /bin/sh
PYTHON := .venv/bin/python
PYTEST := $(PYTHON) -m pytest --dist loadgroup --no-loadscope-reorder --record=build/test-times.tsv
QUICK_TESTS := access agent alerts analysis cluster config core correlation ingest pipeline query registry ruleset sigma wire
# The marks that `make test` leaves out, and its processes. Tests that wait overlap with tests that compute.
LEAVE_OUT ?= network long
WORKERS ?= 3
PYTEST_OPTIONS ?=
KEEP ?=
VERBOSE ?=
# Number of simulated clusters; each takes about 0.2 CPU-seconds, and each fifth one 1.5.
SIMULATIONS ?= 2000
# The minutes of `make soak`, and those from one of its faults to the next.
MINUTES ?= 120
EVERY ?= 5
# Debian releases that get packages. QUICK=1 compresses less.
RELEASES ?= 12 13
# The fingerprint of the key in your GnuPG keyring that signs the repositories. Without it, there are none.
SIGNING_KEY ?=
# The seconds of each fuzz target.
FUZZ_S ?= 10
CORE_SOURCES := $(shell find native/src -name '*.rs') $(wildcard native/*.*)
# dpkg orders builds of the same version by this number.
REVISION ?= $(shell git rev-list --count HEAD 2>/dev/null || echo 1)

.PHONY: deb-tools rpm-tools wheels debs rpms repositories packages checksums test-packages soak leaks
.PHONY: lint lint-python lint-core test-core test-plain
.PHONY: chart test-kubernetes
.PHONY: docs reference pictures
.PHONY: help demo test test-quick test-full test-network test-upgrade test-peers chaos equivalence losses check format deps lock clean bench-analysis bench-detection bench-memory bench-sharing bench-shippers bench-sigma bench-indicators bench-history bench-release fuzz

help:
	@echo "make demo          three managers, agents, alerts, a failover: narrated, ends by itself"
	@echo "make demo KEEP=1   the same, and stays up to be explored; VERBOSE=1 prints every command and its output"
	@echo "make test          the short tests, one case of each long table, and one real cluster; says what it left out"
	@echo "make test-quick    the quick tests of protocols, configuration, detection and cluster logic, in under two minutes"
	@echo "make test-full     all tests but those of networks, in one queue"
	@echo "make test-core     the unit tests of the native core"
	@echo "make lint          format, lint and strict types of Python and Rust"
	@echo "make test-network  clusters with a network namespace for each host, behind real nginx and HAProxy (as root)"
	@echo "make test-peers    the outputs against a real OpenSearch and Kafka, logins against Keycloak, and files against their real readers; needs Java 17, Maven and micromamba"
	@echo "make test-upgrade  three nodes of the previous release are upgraded, and one goes back; needs the git history"
	@echo "make chaos         thousands of simulated clusters, then a real one under every fault: a table of outages"
	@echo "make equivalence   simulated clusters, then real ones behind nginx, against one undisturbed analyzer: missed alerts"
	@echo "make losses        a node under every fault with 500 numbered lines a second: a table of what is lost (as root)"
	@echo "make soak          three nodes for two hours, under load, attacks and faults: misses and leaks (as root); MINUTES=6 EVERY=1 is a try"
	@echo "make leaks         three nodes take 5 million events, and their heap profiles must not grow: half an hour (as root)"
	@echo "make check         make lint, test-core, fuzz and test-full"
	@echo "make fuzz          the parsers of the native core under cargo fuzz; FUZZ_S=1200 runs each for 20 minutes"
	@echo "make bench-analysis   events per CPU-second of the analysis, with the reference data beside the checkout"
	@echo "make bench-detection  how many recorded attacks the starter rules find, beside the stock rules and SigmaHQ's"
	@echo "make bench-memory  1,000 slow attacks in 10 million events of 10,000 agents: all found, and in how much memory"
	@echo "make bench-sharing what the shared detection and the copies of alerts cost, on 1, 3 and 6 real nodes"
	@echo "make bench-shippers   the CPU of a line over OTLP beside that of an event of an agent"
	@echo "make bench-indicators  a million indicators and a city database: CPU, memory, updates, and the look back"
	@echo "make bench-sigma   the public Sigma rules on recorded attacks: matches and events per CPU-second"
	@echo "make bench-history   searches, disk and costs of the history; SCALE=0.1 is smaller, CHDB=PYTHON adds ClickHouse"
	@echo "make bench-release   real nodes of this checkout beside those of an earlier commit; ROWS=event,start SCALE=0.2 is shorter"
	@echo "make packages      wheels, Debian and rpm packages and the container image in dist, with checksums and CycloneDX lists (as root); SIGNING_KEY=FINGERPRINT adds repositories; parts: make wheels, debs, rpms, repositories, checksums"
	@echo "make test-packages   installs them on Debian 12 and 13 with systemd, with apt and dnf, by docs/install.md (as root)"
	@echo "make chart         the Helm chart in dist; needs helm"
	@echo "make test-kubernetes  the chart under load, in the cluster of GARRISON_KUBECONFIG; see docs/kubernetes.md"
	@echo "make docs          the documentation as a site, in build/docs"
	@echo "make reference     renews docs/configuration.md from the declarations of the options"
	@echo "make pictures      renews the pictures in docs/images from a real console"
	@echo "make deps          Debian packages that some tests need (as root)"
	@echo "make lock          renews requirements.lock from pyproject.toml"

.venv/.installed: requirements.lock pyproject.toml scripts/bootstrap $(CORE_SOURCES)
	@scripts/bootstrap

demo: .venv/.installed
	@scripts/unpack-nginx
	@$(PYTHON) -m garrison.cli.main demo $(if $(KEEP),--keep) $(if $(VERBOSE),--verbose)

# Without this, all workers would compile the same files at once. The tests' own run reports any error of these.
.venv/.compiled: .venv/.installed
	@unset PYTHONDONTWRITEBYTECODE; $(PYTHON) -m compileall -qq -j 0 src; \
	  for part in 'tests/[a-c]*/' 'tests/[d-z]*/'; do $(PYTHON) -m pytest --collect-only $$part >/dev/null & done; wait
	@touch $@

test: .venv/.compiled
	@scripts/debian-packages --if-root
	@$(PYTEST) -n $(WORKERS) --repeat-failed $(LEAVE_OUT:%=--leave-out %) $(PYTEST_OPTIONS)

test-quick: .venv/.installed
	@$(PYTEST) -n 3 -m 'not slow and not long and not hypothesis' $(QUICK_TESTS:%=tests/%)
	@echo "make test adds the slow tests, the property tests, real nodes, commands, API, console, history and outputs."

test-full:
	@$(MAKE) --no-print-directory test LEAVE_OUT=network WORKERS=4

test-core:
	@cd native && cargo test --quiet --locked --no-default-features

# A plain clone has no reference data beside it, and must still collect every test. The copy keeps the bytecode.
test-plain: .venv/.compiled
	@plain=$$(mktemp -d) && trap 'rm -rf "$$plain"' EXIT && mkdir "$$plain/garrison" && \
	  { git ls-files -z; find src tests -name '*.pyc' -print0; } | xargs -0 cp -a --parents -t "$$plain/garrison" && \
	  cd "$$plain/garrison" && \
	  { env -u GARRISON_REFERENCE "$(CURDIR)/$(PYTHON)" -m pytest --collect-only >../log || { tail -n 40 ../log; exit 1; }; }

test-network: .venv/.installed
	@scripts/debian-packages
	@$(PYTHON) -m pytest -n 4 --dist worksteal tests/network

test-peers: .venv/.installed
	@GARRISON_JAVA_PEERS=1 $(PYTHON) -m pytest -rs --timeout 1800 tests/outputs/java tests/consumers tests/indicators/test_peers.py tests/api/oidc/test_keycloak.py tests/api/mcp/test_conformance.py tests/clients/test_real_node.py

test-upgrade: .venv/.installed
	@$(PYTHON) -m pytest tests/node/cluster/test_previous_release.py

chaos: .venv/.installed
	@$(PYTHON) -m tests.simulation --runs $(SIMULATIONS)
	@$(PYTHON) -m tests.hosts.lossy 3000
	@$(PYTHON) -m tests.hosts.kills
	@$(PYTHON) -m tests.chaos

equivalence: .venv/.installed
	@$(PYTHON) -m tests.equivalence --runs $(SIMULATIONS)
	@scripts/debian-packages --if-root
	@$(PYTHON) -m tests.equivalence.processes

losses: .venv/.installed
	@$(PYTHON) -m tests.losses

soak: .venv/.installed
	@scripts/debian-packages --if-root
	@$(PYTHON) -m tests.soak --minutes $(MINUTES) --every $(EVERY)

leaks: .venv/.installed
	@scripts/debian-packages --if-root
	@$(PYTHON) -m tests.soak.leaks

check: lint test-core fuzz test-full

lint: lint-python lint-core

lint-python: .venv/.installed
	@$(PYTHON) -m ruff format --check src tests
	@$(PYTHON) -m ruff check src tests
	@$(PYTHON) -m mypy
	@$(PYTHON) -m mypy.stubtest garrison_core --mypy-config-file pyproject.toml --allowlist native/stubtest-allowlist.txt

lint-core:
	@cd native && cargo fmt --check && cargo clippy --quiet --locked -- -D warnings

fuzz:
	@scripts/fuzz $(FUZZ_S)

bench-analysis: .venv/.installed
	@$(PYTHON) -m benchmarks.analysis
	@$(PYTHON) -m benchmarks.starter_cost

bench-detection: .venv/.installed
	@$(PYTHON) -m benchmarks.detection

bench-memory: .venv/.installed
	@$(PYTHON) -m benchmarks.detection_memory

bench-sharing: .venv/.installed
	@$(PYTHON) -m benchmarks.shared_detection

bench-shippers: .venv/.installed
	@$(PYTHON) -m benchmarks.shippers

bench-sigma: .venv/.installed
	@$(PYTHON) -m benchmarks.sigma_rules

bench-indicators: .venv/.installed
	@$(PYTHON) -m benchmarks.live_indicators $(if $(SCALE),--scale $(SCALE)) $(if $(PLACES),--places $(PLACES))
	@$(PYTHON) -m benchmarks.look_back $(if $(SCALE),--scale $(SCALE)) $(if $(BASELINE),--baseline $(BASELINE))

bench-history: .venv/.installed
	@$(PYTHON) -m benchmarks.history $(if $(SCALE),--scale $(SCALE)) $(if $(CHDB),--chdb $(CHDB))

bench-release: .venv/.installed
	@$(PYTHON) -m benchmarks.release $(if $(ROWS),--rows $(ROWS)) $(if $(SCALE),--scale $(SCALE)) \
	  $(if $(STREAMS),--streams $(STREAMS)) $(if $(RATES),--rates $(RATES))

wheels: .venv/.installed
	@rm -f dist/garrison*.whl dist/garrison-*.tar.gz dist/SHA256SUMS
	@$(PYTHON) -m scripts.packages.wheels dist

debs: $(RELEASES:%=debs-%)

debs-%: deb-tools wheels
	@scripts/packages/build debian$* dist/garrison-*.tar.gz dist/debian$* \
	  --revision $(REVISION) $(if $(QUICK),--quick)

# The core of Debian 12 also fits the C library of EL 9. The build checks that.
rpms: debs-12
	@scripts/packages/build el dist/garrison-*.tar.gz dist/el --core dist/debian12/garrison_core-*.whl \
	  --revision $(REVISION) $(if $(QUICK),--quick)

# These two fail in the first second, and not after the first builds.
deb-tools:
	@for tool in debootstrap go; do command -v $$tool >/dev/null || { echo "$$tool is missing: see docs/install.md" >&2; exit 1; }; done

rpm-tools:
	@command -v micromamba >/dev/null || { echo "micromamba is missing: see docs/install.md. make debs builds only the Debian packages." >&2; exit 1; }

packages: rpm-tools debs debs-13 rpms
	@scripts/packages/image deploy/container/Containerfile localhost/garrison dist/garrison-image.tar
	@$(MAKE) --no-print-directory repositories
	@$(MAKE) --no-print-directory checksums

# A signature changes an rpm, so the checksums come after this.
repositories:
	@scripts/packages/repositories dist $(SIGNING_KEY)

checksums: .venv/.installed
	@$(PYTHON) -m scripts.packages.contents dist

test-packages: packages
	@$(PYTHON) -m pytest -rs --timeout 3600 tests/packages/installed

chart:
	@rm -f dist/garrison-*.tgz
	@helm package deploy/helm/garrison --destination dist

test-kubernetes: .venv/.installed
	@$(PYTHON) -m pytest -rsP tests/packages/test_kubernetes.py

docs: .venv/.installed
	@$(PYTHON) -m sphinx -q -W -E -c docs -d build/doctrees . build/docs
	@echo "The site begins at build/docs/docs/index.html"

reference: .venv/.installed
	@$(PYTHON) -m scripts.reference.configuration

pictures: .venv/.installed
	@$(PYTHON) -m tests.console.pictures

format: .venv/.installed
	@$(PYTHON) -m ruff format src tests
	@$(PYTHON) -m ruff check --fix src tests
	@cd native && cargo fmt

deps:
	@scripts/debian-packages

lock:
	@python3 -m venv .venv-lock && .venv-lock/bin/pip install --quiet pip-tools
	@.venv-lock/bin/pip-compile --quiet --generate-hashes --allow-unsafe --strip-extras --extra dev \
	  --no-emit-index-url --no-emit-trusted-host --no-emit-find-links \
	  --output-file requirements.lock pyproject.toml
	@rm -rf .venv-lock

clean:
	rm -rf .venv .venv-lock build dist native/target native/fuzz/target demo-home .mypy_cache .ruff_cache .pytest_cache .hypothesis
