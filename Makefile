# Every habit of the project. `make help` lists them.
.DEFAULT_GOAL := help
SHELL := /bin/bash
.PHONY: help chaos model demo live shop bench-background bench-browser bench-compaction bench-console bench-groups bench-limits bench-logins bench-validation fuzz bench-members bench-partitions bench-registry bench-sinks bench-transactions compat cluster test test-all layer check build clean format sim table planted figures failover compare profile docs bench

FLIGHTS ?= 300000

# Bundles a TypeScript program that is no part of the package, since tsc builds src/ alone: `chaos/real/chaos` into
# dist/chaos/real/chaos.js, or into the file that is named as well.
bundle = npx --no-install esbuild $(1).ts --bundle --platform=node --target=node20 --format=esm --packages=external \
	--log-level=warning --sourcemap=inline --outfile=$(or $(2),dist/$(1).js)

help: ## List the targets
	@grep -hE '^[a-z-]+:.*##' $(MAKEFILE_LIST) | awk -F':.*## ' '{printf "  make %-13s %s\n", $$1, $$2}'

node_modules/.installed: package.json package-lock.json
	@# No scripts: ours would build, which is another target here, and no dependency needs its own.
	npm ci --ignore-scripts --no-audit --no-fund --loglevel=error
	@touch $@

dist/.built: node_modules/.installed $(wildcard esbuild.*.mjs) tsconfig.json tsconfig.build.json $(shell find src docs/examples -type f)
	@rm -rf dist
	npm run --silent build
	@$(call bundle,docs/examples/flights/main,dist/docs/flights/main.js)
	@$(call bundle,docs/examples/flights/consumer,dist/docs/flights/consumer.js)
	@$(call bundle,docs/examples/live/main,dist/docs/live/main.js)
	@touch $@

build: dist/.built ## Install the dependencies and compile to dist/ (half a minute the first time)

demo: build ## Replay real flights through three nodes while leaders are killed (a quarter of a minute; FLIGHTS=3000000 for all)
	bin/demo --flights $(FLIGHTS)

live: build ## Flights departing live on a map in the browser, straight from three nodes (Ctrl-C ends it)
	@bin/live

shop: build ## A shop in PostgreSQL whose totals, search and archive follow it (needs java, maven, PostgreSQL; two minutes, more the first time)
	@npx --no-install vitest run test/examples/shop.long.test.ts

cluster: build ## Start a three-node cluster on ports 7001 to 7003 (bin/cluster down stops it)
	bin/cluster up

check: node_modules/.installed ## Types, lint, format, unused code, layer and platform rules, places of planted bugs (half a minute)
	@echo "types";   npx --no-install tsc -p tsconfig.json --noEmit --singleThreaded && npx --no-install tsc -p src/console --noEmit --singleThreaded || { echo "make check: fix the types above."; exit 1; }
	@echo "lint and format"; npx --no-install biome check . || { echo "make check: 'make format' repairs most of the above; fix the rest by hand."; exit 1; }
	@echo "unused";  npx --no-install knip --no-progress --no-config-hints || { echo "make check: delete what is listed above, or use it."; exit 1; }
	@echo "layers, platform, places of planted bugs"; npx --no-install vitest run test/tidy || { echo "make check: each line above says what to use instead."; exit 1; }

SEEDS ?= 200
SEED_BASE ?= 1
sim_args = $(if $(PLAN),--plan '$(PLAN)',$(if $(SEED),--seed $(SEED),--seeds $(SEEDS) --base $(SEED_BASE))$(if $(SCENARIO), --scenario $(SCENARIO)))$(if $(SHRINK), --shrink)$(if $(TRACE), --trace $(TRACE))

sim: node_modules/.installed ## Simulated clusters under random faults, on all cores (SEEDS=200 [SEED_BASE=1], or SEED=7 to repeat one)
	@$(call bundle,chaos/sim/main,node_modules/.cache/odradek/sim.mjs)
	@node --enable-source-maps node_modules/.cache/odradek/sim.mjs $(sim_args) $(SIM_FLAGS)

sim-long: SIM_FLAGS += --minutes $(or $(MINUTES),10)
sim-long: sim ## The same for a given time (MINUTES=10 [SEED_BASE=1])

planted: node_modules/.installed ## Plant known bugs and count the seeds until each is caught (ONLY=text, SEEDS=2000, DOCS=docs/checks.md writes the rows; hours for all)
	@$(call bundle,chaos/planted/main,dist/chaos/planted.js)
	@node dist/chaos/planted.js --only '$(ONLY)' $(if $(filter command line,$(origin SEEDS)),--seeds $(SEEDS)) $(if $(DOCS),--docs $(DOCS)) $(if $(JOBS),--jobs $(JOBS))

figures: build ## Cold start, idle memory, and a scrape of the metrics, on real processes (two minutes)
	@$(call bundle,test/bench/figures)
	@node dist/test/bench/figures.js

ROUNDS ?= 20
STRIKE ?=

failover: build ## How long writes pause when nodes are killed, stopped or cut off (ROUNDS=20, STRIKE='stop leader' for one kind; a quarter of an hour)
	@$(call bundle,test/bench/failover)
	@node dist/test/bench/failover.js $(ROUNDS) '$(STRIKE)'

MINUTES ?= 5

model: build ## Commands that fast-check draws, on real processes; a failure is shrunk (RUNS=50, MINUTES=5, SEED=1)
	@MODEL_RUNS=$(or $(RUNS),50) MODEL_SEED=$(SEED) MODEL_MINUTES=$(MINUTES) MODEL_PATH='$(RUN_PATH)' MODEL_REPLAY='$(REPLAY)' \
		npx --no-install vitest run test/chaos/real-model.long.test.ts

fuzz: build ## Expensive requests to every API and to the registry; their cost must stay linear (MINUTES=5, SEED=1)
	@FUZZ_MINUTES=$(MINUTES) SEED=$(or $(SEED),1) npx --no-install vitest run test/fuzz/

chaos: build ## Torture a cluster of real processes with faults of every kind, and judge what clients saw (MINUTES=5, SEED=1, ONLY=name)
	@$(call bundle,chaos/real/chaos)
	@node --enable-source-maps dist/chaos/real/chaos.js --minutes $(MINUTES) --seed $(or $(SEED),1) $(if $(ONLY),--only '$(ONLY)') $(CHAOS_FLAGS)

table: build ## Ten million updates of a compacted table while nodes are killed and partitions move; then it is read back (UPDATES=10000000; three minutes)
	@$(call bundle,chaos/real/table)
	@node --enable-source-maps dist/chaos/real/table.js $(UPDATES)

compare: build ## Odradek beside Apache Kafka, in turns (QUICK=1 for five minutes, MINUTES=10, ONLY=text, BEFORE=path for another build as the peer, DOCS=docs/figures.md writes the rows; needs kcat, java, maven)
	@$(call bundle,test/bench/compare/main,dist/test/bench/compare.js)
	@node dist/test/bench/compare.js $(if $(QUICK),--quick) --only '$(ONLY)' --before '$(BEFORE)' $(if $(filter command line,$(origin ROUNDS)),--rounds $(ROUNDS)) $(if $(filter command line,$(origin MINUTES)),--minutes $(MINUTES)) $(if $(RECORDS),--records $(RECORDS)) $(if $(DOCS),--docs $(DOCS))

compat: build ## librdkafka's own tests against three nodes (ONLY=0103; needs g++, java, maven; the first run builds them)
	@$(call bundle,test/compat/librdkafka/main,dist/test/compat/librdkafka.js)
	@node dist/test/compat/librdkafka.js "$(ONLY)" "$(SKIP)"

profile: build ## Where a broker's CPU goes while bulk bytes pass through it (half a minute)
	@$(call bundle,test/bench/profile)
	@node dist/test/bench/profile.js

docs: node_modules/.installed ## Write the generated tables of docs/ anew: configs, commands, metrics (a few seconds)
	@$(call bundle,docs/generate/main,dist/docs/generate.js)
	@node dist/docs/generate.js docs

bench: build ## Records a second that this client produces and consumes, and three others of Node.js beside it (RECORDS=1000000; three minutes)
	@$(call bundle,test/bench/throughput)
	@node dist/test/bench/throughput.js $(RECORDS)

bench-background: build ## Produce while logs are compacted, and move partitions at a throttle (MEBIBYTES=1024, at RATE=16 a second; three minutes)
	@$(call bundle,test/bench/background)
	@node dist/test/bench/background.js $(or $(MEBIBYTES),1024) $(RATE)

bench-browser: build ## What a page in Chromium can produce, acks=all on three nodes (a quarter of a minute)
	@$(call bundle,test/bench/browser)
	@node dist/test/bench/browser.js

bench-console: build ## What the console in Chromium carries and costs: first paint, 10,000 topics, a live view, a search (three minutes)
	@$(call bundle,test/bench/console)
	@node dist/test/bench/console.js

bench-groups: build ## What the group coordinator carries: offsets committed, and members that beat (half a minute; GROUPS=1000)
	@$(call bundle,test/bench/groups)
	@node dist/test/bench/groups.js $(GROUPS)

bench-limits: build ## What a coordinator at its default limits of groups and transactional ids costs (a few minutes)
	@$(call bundle,test/bench/coordinator-limits)
	@node --expose-gc --max-old-space-size=1024 dist/test/bench/coordinator-limits.js

bench-validation: build ## CPU time per GB to validate produced records, for each codec (a minute)
	@$(call bundle,test/bench/validation)
	@node dist/test/bench/validation.js

bench-logins: build ## How long a thousand clients take to log in by SCRAM, each on a connection of its own (a quarter of a minute)
	@$(call bundle,test/bench/logins)
	@node dist/test/bench/logins.js

bench-compaction: build ## How fast one core compacts a log, and with how much memory (half a minute)
	@$(call bundle,test/bench/compaction)
	@node dist/test/bench/compaction.js

bench-partitions: build ## Three nodes with 10,000 partitions: their start, and until those of a killed node are written again (PARTITIONS=10000; two minutes)
	@$(call bundle,test/bench/partitions)
	@node dist/test/bench/partitions.js $(or $(PARTITIONS),10000) $(PROFILES)

bench-registry: build ## A schema registry of 10,000 schemas: start, lookups, memory, and what a serializer costs (a minute)
	@$(call bundle,test/bench/registry)
	@node dist/test/bench/registry.js

bench-sinks: build ## What sinks carry, and their memory, beside loops written by hand (ONLY=postgres for one; needs the stores; two minutes)
	@$(call bundle,test/bench/sinks)
	@node dist/test/bench/sinks.js "$(ONLY)"

bench-members: ROUNDS = 3
bench-members: build ## How long partitions stand still when their consumer dies, beside Apache Kafka (needs kcat, java, maven; ROUNDS=3; ten minutes)
	@$(call bundle,test/bench/lost-members)
	@node dist/test/bench/lost-members.js $(ROUNDS)

bench-transactions: ## Transactions of 100 records over 6 partitions a second, beside Apache Kafka (needs java, maven; three minutes)
	@$(MAKE) --no-print-directory compare ONLY=transactions

format: node_modules/.installed ## Format and apply safe lint fixes
	npx --no-install biome check --write .

# A layer is a folder of test/. The tests of test/tidy are a part of `make check`.
LAYERS = $(shell find test -name '*.test.ts' | cut -d/ -f2 | sort -u)
tests = npx --no-install vitest run $(if $(ONLY),test/$(ONLY)/,--exclude 'test/tidy/**')

test: $(if $(ONLY),layer build,build check) ## The verdict on a change, in seven minutes (ONLY=raft for one layer, SEED=7 for other random examples)
	@$(tests) --exclude '**/*.long.test.ts'

test-all: $(if $(ONLY),layer build,build check) ## Every test, the long ones too, each with its minutes (35 minutes; ONLY=cli for one layer)
	@$(tests)

layer:
	@[ -n "$(filter $(ONLY),$(LAYERS))" ] || { echo ONLY is one of: $(LAYERS); exit 2; }

clean: ## Remove what was built and installed
	rm -rf dist node_modules coverage
