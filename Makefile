# `make help` lists the targets.
.DEFAULT_GOAL := help
SHELL := /bin/bash
.PHONY: $(shell sed -n 's/^\([a-z-]*\):.*/\1/p' Makefile)

# Bundles a TypeScript program that is not part of the package. The output is dist/$(1).js, or $(2) if given.
bundle = npx --no-install esbuild $(1).ts --bundle --platform=node --target=node26 --format=esm --packages=external \
	--log-level=warning --sourcemap=inline --outfile=$(or $(2),dist/$(1).js)
# Bundles a program as above, and runs it with the Node.js flags $(3).
run = $(call bundle,$(1),$(2)) && node $(3) $(or $(2),dist/$(1).js)

help:
	@awk -F':.*## ' '/^##@/ { printf "\n%s\n", substr($$0, 5) } /^[a-z-]+:.*## / { printf "  make %-9s %s\n", $$1, $$2 }' $(MAKEFILE_LIST) && echo && test/bench/run
node_modules/.installed: package.json package-lock.json
	npm ci --ignore-scripts --no-audit --no-fund --loglevel=error && touch $@
dist/.built: node_modules/.installed esbuild.config.mjs tsconfig.json tsconfig.build.json $(shell find src config/build config/release docs/examples -type f)
	rm -rf dist && npm run --silent build
	@$(foreach name,flights/main flights/consumer live/main,$(call bundle,docs/examples/$(name),dist/docs/$(name).js) &&) touch $@

##@ Run
demo: build ## Replay real flights through three nodes while leaders are killed (15 s; FLIGHTS=3000000 for all)
	bin/demo --flights $(or $(FLIGHTS),300000)
cluster: build ## Start three nodes on ports 7001 to 7003 (stop them with bin/cluster down)
	bin/cluster up
live: build ## Show flights on a live map in the browser (stop with Ctrl-C)
	@bin/live
shop: build ## Run a shop with an outbox and change data capture (requires PostgreSQL)
	@$(call run,test/examples/shop/main)

##@ Develop
build: dist/.built ## Install the dependencies and compile to dist/
# Only the built package imports the subpaths of package.json, so knip would report them in a clone that is not built.
check: node_modules/.installed ## Check types, lint, formatting, unused code and layer rules
	@echo "types";   npx --no-install tsc -p tsconfig.json --noEmit --singleThreaded && npx --no-install tsc -p src/console --noEmit --singleThreaded && npx --no-install tsc -p src/core --singleThreaded || { echo "make check: fix the types above."; exit 1; }
	@echo "lint and format"; npx --no-install biome check . || { echo "make check: 'make format' repairs most of the above; fix the rest by hand."; exit 1; }
	@echo "unused";  npx --no-install knip --no-progress --no-config-hints --exclude subpaths || { echo "make check: delete what is listed above, or use it."; exit 1; }
	@echo "layers, platform, planted bugs"; npx --no-install vitest run test/tidy || { echo "make check: each line above says what to use instead."; exit 1; }
format: node_modules/.installed ## Format the code and apply safe lint fixes
	npx --no-install biome check --write .
docs: build ## Regenerate the reference pages and tables in docs/
	@$(call run,docs/generate/main,dist/docs/generate.js)
SITE = dist/site
site: node_modules/.installed ## Build the manual as a site with navigation and search, in dist/site
	@$(call run,docs/generate/site,dist/docs/site.js) '$(SITE)' && echo "To read it: npx esbuild --servedir='$(SITE)' --serve=127.0.0.1:8000"
surface: build ## Record additions to the public API in its snapshot (ACCEPT_BREAKS=1 also records removals and changes)
	@UPDATE_SURFACE=1 npx --no-install vitest run test/releases/surface/
release: node_modules/.installed ## Build the tarball, its SBOM, license notices and checksums in dist/release
	rm -rf dist && mkdir -p dist/release && npm pack --loglevel=error --pack-destination dist/release
	@node config/release/main.mjs dist/release/*.tgz
clean: ## Remove dist/ and node_modules/
	rm -rf dist node_modules coverage

##@ Test
test: $(if $(ONLY),node_modules/.installed,build) ## Run the checks and the quick tests (ONLY=raft for one layer, ONLY=core without features, SEED=7)
	@$(if $(ONLY),test/run-layer '$(ONLY)',make --no-print-directory -j2 check test-quick)
test-quick test-rest: build
	@npx --no-install vitest run --mode $(@:test-%=%)
test-rest: ## Run the slower tests that make test leaves out, except the long ones
test-all: ## Install the test tools, and run everything with new seeds and no skips (several hours; ONLY=cli for one layer)
	@$(if $(ONLY),test/run-layer '$(ONLY)' --all,.ci/run --all)
dist/test/ci/main.js: build
	@$(call bundle,test/ci/main)
sim_args = $(if $(KEPT),--kept )$(if $(PLAN),--plan '$(PLAN)',$(if $(SEED),--seed $(SEED),--seeds $(or $(SEEDS),200) --base $(or $(SEED_BASE),1))$(if $(SCENARIO), --scenario $(SCENARIO)))$(if $(SHRINK), --shrink)$(if $(TRACE), --trace $(TRACE))
sim: node_modules/.installed ## Simulate clusters under random faults (SEEDS=200 SEED_BASE=1; SEED=7 replays one, KEPT=1 all past failures)
	@$(call run,chaos/sim/main,node_modules/.cache/odradek/sim.mjs,--enable-source-maps) $(sim_args) $(SIM_FLAGS)
sim-long: SIM_FLAGS += --minutes $(or $(MINUTES),10)
sim-long: sim ## Simulate for a fixed time (MINUTES=10 SEED_BASE=1)
# Four workers even on two cores, because a cell mostly waits.
matrix: build ## Run every feature through every event of a deployment's life (ONLY=jobs, ONLY=restore or ONLY=jobs/restore)
	@npx --no-install vitest run $(or $(wildcard test/matrix/features/$(firstword $(subst /, ,$(ONLY))).long.test.ts),test/matrix/features/) $(if $(ONLY),-t '(^|/)$(ONLY)(/|$$)') --maxWorkers 4 --reporter ./test/matrix/report.ts
chaos: build ## Inject faults into real processes and check the history (MINUTES=5 SEED=1 ONLY=name)
	@$(call run,chaos/real/chaos,,--enable-source-maps) --minutes $(or $(MINUTES),5) --seed $(or $(SEED),1) $(if $(ONLY),--only '$(ONLY)') $(CHAOS_FLAGS)
partial: build ## Inject a partial failure from chaos/real/partial/faults.ts (FAULT=small-mtu-controller; requires root)
	@$(call bundle,chaos/real/partial/main,dist/chaos/real/partial.js)
	@dir=$$(mktemp -d); unshare --net --mount --pid --fork --kill-child --mount-proc node dist/chaos/real/partial.js $(FAULT) $$dir; rm -r $$dir
model: build ## Check real processes against a model, and shrink a failure (RUNS=50 MINUTES=5 SEED=1)
	@MODEL_RUNS=$(or $(RUNS),50) MODEL_SEED=$(SEED) MODEL_MINUTES=$(or $(MINUTES),5) MODEL_PATH='$(RUN_PATH)' MODEL_REPLAY='$(REPLAY)' \
		npx --no-install vitest run test/chaos/real-model.long.test.ts
table: build ## Update a compacted topic during kills and reassignments, then verify it (UPDATES=10000000)
	@$(call run,chaos/real/table,,--enable-source-maps) $(UPDATES)
jobs: build ## Run a queue with Java and Node.js workers while workers and nodes are killed (JOBS=200000)
	@QUEUE_JOBS=$(or $(JOBS),200000) npx --no-install vitest run test/compat/queue-kills.long.test.ts
fuzz: node_modules/.installed ## Check that the cost of every request is bounded (MINUTES=5 SEED=1 CASE=http:large:7)
	@FUZZ_MINUTES=$(or $(MINUTES),5) SEED=$(or $(SEED),1) npx --no-install vitest run test/fuzz/
planted: node_modules/.installed ## Check that known bugs are detected (ONLY=text; QUICK=1 as in CI; RECORD=1 stores the seeds)
	@$(call run,chaos/planted/main,dist/chaos/planted.js) --only "$(ONLY)" $(if $(filter command line,$(origin SEEDS)),--seeds $(SEEDS)) $(if $(DOCS),--docs $(DOCS)) \
		$(if $(JOBS),--jobs $(JOBS)) --seed-base $(or $(SEED_BASE),1) $(if $(QUICK),--quick) $(if $(RECORD),--record) $(if $(SHARD),--shard $(SHARD))
compat: build ## Run librdkafka's test suite (ONLY=0103; requires g++, Java and Maven)
	@$(call run,test/compat/librdkafka/main,dist/test/compat/librdkafka.js) "$(ONLY)" "$(SKIP)"

##@ Measure
bench: build ## Run one of the benchmarks below (ONLY=throughput; make bench-NAME is the same)
	@test/bench/run '$(or $(ONLY),throughput)' '$(SECONDS)' '$(GROUPS)'
bench-%: build
	@test/bench/run '$*' '$(SECONDS)' '$(GROUPS)'
figures: bench-figures ## Measure the start time and idle memory of a cluster
failover: bench-failover ## Measure how long writes pause when a leader or the controller fails (ROUNDS=20)
profile: bench-profile ## Profile the CPU time of the nodes under load
compare: build ## Benchmark against Apache Kafka (QUICK=1 for 5 min, ONLY=text; requires kcat, Java and Maven)
	@$(call run,test/bench/compare/main,dist/test/bench/compare.js)
