# `make help` lists the main targets.
.DEFAULT_GOAL := help
SHELL := /bin/bash
.PHONY: help build demo cluster live shop test test-all layer check format docs site surface release clean sim sim-long matrix chaos model table jobs fuzz planted \
	compat bench compare figures failover profile

# Bundles a TypeScript program that is not part of the package. The output is dist/$(1).js, or $(2) if given.
bundle = npx --no-install esbuild $(1).ts --bundle --platform=node --target=node20 --format=esm --packages=external \
	--log-level=warning --sourcemap=inline --outfile=$(or $(2),dist/$(1).js)

help:
	@awk -F':.*## ' '/^##@/ { printf "\n%s\n", substr($$0, 5) } /^[a-z-]+:.*## / { printf "  make %-9s %s\n", $$1, $$2 }' $(MAKEFILE_LIST)
	@printf '\nBenchmarks: %s\n' '$(BENCHMARKS)' | fold -sw 110

node_modules/.installed: package.json package-lock.json
	@# Skip install scripts: the build is a separate target, and no dependency needs one.
	npm ci --ignore-scripts --no-audit --no-fund --loglevel=error
	@touch $@

dist/.built: node_modules/.installed esbuild.config.mjs tsconfig.json tsconfig.build.json $(shell find src config/release docs/examples -type f)
	@rm -rf dist
	npm run --silent build
	@$(call bundle,docs/examples/flights/main,dist/docs/flights/main.js)
	@$(call bundle,docs/examples/flights/consumer,dist/docs/flights/consumer.js)
	@$(call bundle,docs/examples/live/main,dist/docs/live/main.js)
	@touch $@

##@ Run

FLIGHTS ?= 300000

demo: build ## Replay real flights through three nodes while leaders are killed (15 s; FLIGHTS=3000000 for all)
	bin/demo --flights $(FLIGHTS)

cluster: build ## Start three nodes on ports 7001 to 7003 (stop them with bin/cluster down)
	bin/cluster up

live: build ## Show flights on a live map in the browser (stop with Ctrl-C)
	@bin/live

shop: build ## Run a shop with an outbox and change data capture (requires PostgreSQL)
	@$(call bundle,test/examples/shop/main)
	@node dist/test/examples/shop/main.js

##@ Develop

build: dist/.built ## Install the dependencies and compile to dist/

check: node_modules/.installed ## Check types, lint, formatting, unused code and layer rules
	@echo "types";   npx --no-install tsc -p tsconfig.json --noEmit --singleThreaded && npx --no-install tsc -p src/console --noEmit --singleThreaded || { echo "make check: fix the types above."; exit 1; }
	@echo "lint and format"; npx --no-install biome check . || { echo "make check: 'make format' repairs most of the above; fix the rest by hand."; exit 1; }
	@echo "unused";  npx --no-install knip --no-progress --no-config-hints || { echo "make check: delete what is listed above, or use it."; exit 1; }
	@echo "layers, platform, planted bugs"; npx --no-install vitest run test/tidy || { echo "make check: each line above says what to use instead."; exit 1; }

format: node_modules/.installed ## Format the code and apply safe lint fixes
	npx --no-install biome check --write .

docs: build ## Regenerate the reference pages and tables in docs/
	@$(call bundle,docs/generate/main,dist/docs/generate.js)
	@node dist/docs/generate.js

SITE = dist/site

site: node_modules/.installed ## Build the manual as a site with navigation and search, in dist/site
	@$(call bundle,docs/generate/site,dist/docs/site.js)
	@node dist/docs/site.js '$(SITE)'
	@echo "To read it: npx esbuild --servedir='$(SITE)' --serve=127.0.0.1:8000"

surface: build ## Record additions to the public API in its snapshot (ACCEPT_BREAKS=1 also records removals and changes)
	@UPDATE_SURFACE=1 npx --no-install vitest run test/releases/surface/

# npm pack builds the package. An empty dist/ keeps the files of earlier builds out of it.
release: node_modules/.installed ## Build the tarball, its SBOM, license notices and checksums in dist/release
	@rm -rf dist && mkdir -p dist/release
	npm pack --loglevel=error --pack-destination dist/release
	@node config/release/main.mjs dist/release/*.tgz

clean: ## Remove dist/ and node_modules/
	rm -rf dist node_modules coverage

##@ Test

# ONLY names a directory of test/, such as cluster, cluster/raft or raft. The tests in test/tidy run as part of `make check`.
LAYERS = $(shell find test -mindepth 2 -name '*.test.ts' | cut -d/ -f2 | sort -u)
alias.broker = server/apis
alias.http-api = server/http
alias.schema = schemas/serdes
only = $(firstword $(wildcard test/$(or $(alias.$(ONLY)),$(ONLY))/ \
	$(foreach parent,cluster connectors integrations queues schemas server storage,test/$(parent)/$(ONLY)/)))
tests = npx --no-install vitest run $(if $(ONLY),$(only),--exclude 'test/tidy/**')

test: $(if $(ONLY),layer build,build check) ## Run the checks and the test suite (ONLY=raft for one layer, SEED=7 for other random inputs)
	@$(tests) --exclude '**/*.long.test.ts'

test-all: $(if $(ONLY),layer build) ## Install the test tools, and run everything with new seeds and no skips (several hours; ONLY=cli for one layer)
	@$(if $(ONLY),$(tests),.ci/run --all)

dist/test/ci/main.js: build
	@$(call bundle,test/ci/main)

layer:
	@[ -n "$(only)" ] || { echo ONLY is one of these, or a directory in one: $(LAYERS); exit 2; }

SEEDS ?= 200
SEED_BASE ?= 1
sim_args = $(if $(KEPT),--kept )$(if $(PLAN),--plan '$(PLAN)',$(if $(SEED),--seed $(SEED),--seeds $(SEEDS) --base $(SEED_BASE))$(if $(SCENARIO), --scenario $(SCENARIO)))$(if $(SHRINK), --shrink)$(if $(TRACE), --trace $(TRACE))

sim: node_modules/.installed ## Simulate clusters under random faults (SEEDS=200 SEED_BASE=1; SEED=7 replays one, KEPT=1 all past failures)
	@$(call bundle,chaos/sim/main,node_modules/.cache/odradek/sim.mjs)
	@node --enable-source-maps node_modules/.cache/odradek/sim.mjs $(sim_args) $(SIM_FLAGS)

sim-long: SIM_FLAGS += --minutes $(or $(MINUTES),10)
sim-long: sim ## Simulate for a fixed time (MINUTES=10 SEED_BASE=1)

matrix_rows = $(or $(wildcard test/matrix/features/$(firstword $(subst /, ,$(ONLY))).long.test.ts),test/matrix/features/)

# Four workers even on two cores, because a cell mostly waits.
matrix: build ## Run every feature through every event of a deployment's life (ONLY=jobs, ONLY=restore or ONLY=jobs/restore)
	@npx --no-install vitest run $(matrix_rows) $(if $(ONLY),-t '(^|/)$(ONLY)(/|$$)') --maxWorkers 4 --reporter ./test/matrix/report.ts

chaos: build ## Inject faults into real processes and check the history (MINUTES=5 SEED=1 ONLY=name)
	@$(call bundle,chaos/real/chaos)
	@node --enable-source-maps dist/chaos/real/chaos.js --minutes $(or $(MINUTES),5) --seed $(or $(SEED),1) $(if $(ONLY),--only '$(ONLY)') $(CHAOS_FLAGS)

# Requires root. chaos/real/partial/faults.ts lists the faults (FAULT=small-mtu-controller).
partial: build
	@$(call bundle,chaos/real/partial/main,dist/chaos/real/partial.js)
	@dir=$$(mktemp -d); unshare --net --mount --pid --fork --kill-child --mount-proc node dist/chaos/real/partial.js $(FAULT) $$dir; rm -r $$dir

# Model-based test of real processes; fast-check shrinks a failure (RUNS=50 MINUTES=5 SEED=1).
model: build
	@MODEL_RUNS=$(or $(RUNS),50) MODEL_SEED=$(SEED) MODEL_MINUTES=$(or $(MINUTES),5) MODEL_PATH='$(RUN_PATH)' MODEL_REPLAY='$(REPLAY)' \
		npx --no-install vitest run test/chaos/real-model.long.test.ts

# Updates a compacted topic during kills and reassignments, then verifies it (UPDATES=10000000).
table: build
	@$(call bundle,chaos/real/table)
	@node --enable-source-maps dist/chaos/real/table.js $(UPDATES)

# Runs a queue with Java and Node.js workers while workers and nodes are killed (JOBS=200000).
jobs: build
	@QUEUE_JOBS=$(or $(JOBS),200000) npx --no-install vitest run test/compat/queue-kills.long.test.ts

fuzz: node_modules/.installed ## Check that the cost of every request is bounded (MINUTES=5 SEED=1 CASE=http:large:7)
	@FUZZ_MINUTES=$(or $(MINUTES),5) SEED=$(or $(SEED),1) npx --no-install vitest run test/fuzz/

planted: node_modules/.installed ## Check that known bugs are detected (ONLY=text; QUICK=1 as in CI; RECORD=1 stores the seeds)
	@$(call bundle,chaos/planted/main,dist/chaos/planted.js)
	@node dist/chaos/planted.js --only "$(ONLY)" $(if $(filter command line,$(origin SEEDS)),--seeds $(SEEDS)) $(if $(DOCS),--docs $(DOCS)) $(if $(JOBS),--jobs $(JOBS)) \
		--seed-base $(SEED_BASE) $(if $(QUICK),--quick) $(if $(RECORD),--record) $(if $(SHARD),--shard $(SHARD))

compat: build ## Run librdkafka's test suite (ONLY=0103; requires g++, Java and Maven)
	@$(call bundle,test/compat/librdkafka/main,dist/test/compat/librdkafka.js)
	@node dist/test/compat/librdkafka.js "$(ONLY)" "$(SKIP)"

##@ Measure

BENCHMARKS = throughput aggregates background backlog backups browser bulk bullmq compaction console end-users failover fairness fanout figures first-add floor groups growth idempotency idle keys \
	large-view limits logins many-queues members mirror mirror-idle partitions profile queues reads reconnects recovery registry sends sinks small-writes soak sources standby streams tiers transactions validation views

# A benchmark is test/bench/NAME.ts unless it has a `file` entry. The comment at the top of each file describes it.
limits.file = coordinator-limits
limits.flags = --expose-gc --max-old-space-size=1024
many-queues.args = $(or $(QUEUES),1000) $(or $(INSTANCES),20)
members.file = lost-members
members.args = $(or $(ROUNDS),3)
transactions.file = compare/main
transactions.args = --only transactions $(compare_args)
throughput.args = $(RECORDS)
aggregates.args = $(or $(RECORDS),1000)
background.args = $(or $(MEBIBYTES),1024) $(RATE)
backlog.args = --parts '$(PARTS)' --apis '$(APIS)' --scale '$(SCALE)'
bulk.args = --parts '$(PARTS)' --nodes '$(NODES)' --partitions '$(PARTITIONS)' --before '$(BEFORE)'
end-users.args = --minutes '$(MINUTES)' --baseline '$(BASELINE)' --users '$(USERS)'
failover.args = $(or $(ROUNDS),20) '$(STRIKE)'
fairness.args = --parts '$(PARTS)' --scale '$(SCALE)'
fanout.args = --parts '$(PARTS)' --systems '$(SYSTEMS)' --nodes '$(NODES)' --readers '$(READERS)' --before '$(BEFORE)'
floor.args = --parts '$(PARTS)' --before '$(BEFORE)' --scale '$(SCALE)' --quota '$(QUOTA)'
groups.args = $(GROUPS)
growth.args = --parts '$(PARTS)' --scale '$(SCALE)'
idempotency.args = $(or $(NODES),3) $(or $(SECONDS),30)
keys.args = --parts '$(PARTS)' --scale '$(SCALE)'
partitions.args = $(or $(PARTITIONS),10000) $(PROFILES)
queues.args = --parts '$(PARTS)' --nodes '$(NODES)' --scale '$(SCALE)'
idle.args = $(or $(NODES),30) $(or $(PARTITIONS),600) $(BEFORE)
mirror-idle.args = $(BEFORE)
reads.args = --before '$(BEFORE)' --scale '$(SCALE)'
reconnects.args = $(READERS)
sends.args = $(or $(RECORDS),1000) $(BEFORE)
sinks.args = '$(or $(STORE),$(filter-out sinks,$(ONLY)))'
small-writes.args = $(BEFORE)
soak.args = $(MINUTES)
views.args = $(ROUNDS)
large-view.args = $(RECORDS)

define benchmark
	@[ -n "$(filter $(1),$(BENCHMARKS))" ] || { echo ONLY is one of: $(BENCHMARKS); exit 2; }
	@$(call bundle,test/bench/$(or $($(1).file),$(1)),dist/test/bench/$(1).js)
	@node $($(1).flags) dist/test/bench/$(1).js $($(1).args)
endef

bench: build ## Run one of the benchmarks below (ONLY=throughput)
	$(call benchmark,$(or $(ONLY),throughput))

# Aliases of `make bench ONLY=name`.
bench-%: build
	$(call benchmark,$*)
figures failover profile: build
	$(call benchmark,$@)

compare_args = $(if $(QUICK),--quick) --before '$(BEFORE)' $(if $(ROUNDS),--rounds $(ROUNDS)) $(if $(MINUTES),--minutes $(MINUTES)) \
	$(if $(RECORDS),--records $(RECORDS)) $(if $(DOCS),--docs $(DOCS))

compare: build ## Benchmark against Apache Kafka (QUICK=1 for 5 min, ONLY=text; requires kcat, Java and Maven)
	@$(call bundle,test/bench/compare/main,dist/test/bench/compare.js)
	@node dist/test/bench/compare.js --only '$(ONLY)' $(compare_args)
