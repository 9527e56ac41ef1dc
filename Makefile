# CONTRIBUTING.md describes the targets. Each of them works on its own.

SHELL := bash
.SHELLFLAGS := -euo pipefail -c
.ONESHELL:
.SILENT:
.NOTPARALLEL:
.PHONY: build check test test-short lint race race-build race-node mutations models complexity upgrades soak incidents recipes ansible active-directory real-mail systemd lab kubernetes fuzz long package smoke reproducible fips container cross fault-results release-check

# The tag drops Pebble's C zstd library, which no store uses and which is slow to compile.
# Release builds set it too.
TAGS := pebblegozstd
# Many tests start clusters, which miss their deadlines if too many packages run at once.
TEST := go test -tags $(TAGS) -count=1 -p 2 -timeout 60m

PACKAGES := ./...
# The packages of "make race". "make race-node" covers the rest of the product.
CORE := ./cluster/... ./delivery/... ./queue/... ./smtp/...
TESTFLAGS :=
FUZZ := Fuzz
FUZZTIME := 30s
MESSAGES := 200000
SEEDS := 100
SEED := $(shell date +%s)
PGO := cmd/quorumta/release.pgo
KUBERNETES_BIN ?=
# A directory with quorumta and quorumta-client, which "make container" uses instead of building them.
BINARIES ?=
# The commits whose packages "make systemd" upgrades with all nodes stopped, and to whose packages it downgrades.
OLDER := 70ec1b09
PREVIOUS := 28b0bacb

# scratch creates the temporary directory $dir. Some tests run the binary in it as another user.
define scratch
dir=$$(mktemp -d)
chmod 755 "$$dir"
trap 'rm -rf "$$dir"' EXIT
endef

# binary builds one binary for all test packages, with additional build flags in $(1).
define binary
$(scratch)
export QUORUMTA_BIN=$$dir/quorumta
go build -tags $(TAGS) $(1) -o "$$QUORUMTA_BIN" ./cmd/quorumta
endef

# released builds the packages of commit $(1) in $dir/$(2), with the toolchain that the commit names.
define released
git clone -q --shared --no-checkout . "$$dir/$(2).source"
git -C "$$dir/$(2).source" checkout -q $(1)
deploy/pin-raft "$$dir/$(2).source"
toolchain=$$(sed -n 's/^toolchain //p' "$$dir/$(2).source/go.mod")
GOTOOLCHAIN=$$toolchain PGO=off go -C "$$dir/$(2).source" run ./deploy/package --to "$$dir/$(2)"
endef

build:
	go build -tags $(TAGS) -o . ./cmd/quorumta ./cmd/quorumta-client

test:
	$(call binary)
	$(TEST) $(PACKAGES) $(TESTFLAGS)

# The core packages and one simulated failover. Linking the tests of every package alone takes minutes.
check:
	go test -tags $(TAGS) -vet=off -short ./mail ./smtp ./smtp/wire ./queue ./queue/state ./cluster ./delivery
	go test -tags $(TAGS) -vet=off -run '^TestSurvivingNodesKeepAcceptingMail$$' ./test/sim

test-short:
	go test -tags $(TAGS) -short $(PACKAGES) $(TESTFLAGS)

lint:
	unformatted=$$(gofmt -l .)
	[ -z "$$unformatted" ] || { printf 'run gofmt -w on:\n%s\n' "$$unformatted"; exit 1; }
	go vet -tags $(TAGS),mutations $(PACKAGES)
	go run -tags $(TAGS) honnef.co/go/tools/cmd/staticcheck -tags $(TAGS),mutations $(PACKAGES)

# The detector slows the long simulations down by a factor of 15 or more; TESTFLAGS=-short=false includes them.
# Tests that use synctest run on one CPU, because the detector can crash if two timers of one bubble fire in
# parallel (see https://go.dev/issue/78156). It finds unsynchronized accesses on one CPU as well.
race race-build: PACKAGES := $(CORE)
race:
	export GORACE="$${GORACE:-} atexit_sleep_ms=0"
	status=0
	tests=$$(go list -tags $(TAGS) -test -f '{{.ImportPath}} {{join .Deps " "}}' $(PACKAGES))
	serial=$$(awk 'sub(/\.test$$/, "", $$1) && / testing\/synctest / { print $$1 }' <<<"$$tests")
	parallel=$$(awk 'sub(/\.test$$/, "", $$1) && !/ testing\/synctest / { print $$1 }' <<<"$$tests")
	[ -z "$$serial" ] || $(TEST) -race -short -cpu 1 $$serial $(TESTFLAGS) || status=1
	[ -z "$$parallel" ] || $(TEST) -race -short $$parallel $(TESTFLAGS) || status=1
	exit $$status

# race-build only fills the build cache for race.
race-build:
	go list -tags $(TAGS) -race -export -test -f '' $(PACKAGES) >/dev/null

# A node that is killed cannot report a race through its exit status, so all reports go to files.
race-node:
	$(call binary,-race)
	mkdir -m 1777 "$$dir/races"
	export GORACE="log_path=$$dir/races/report atexit_sleep_ms=0"
	excluded=$$(go list -tags $(TAGS) $(CORE) ./bench/... ./deploy/... ./test/...)
	packages=$$(go list -tags $(TAGS) ./... | grep -vxF "$$excluded" | xargs)
	status=0
	make race PACKAGES="$$packages" || status=1
	go run -tags $(TAGS) ./bench faults --binary "$$QUORUMTA_BIN" --plain --fault kill-leader || status=1
	[ -z "$$(ls "$$dir/races")" ] || { cat "$$dir"/races/*; status=1; }
	exit $$status

mutations:
	$(scratch)
	go test -tags $(TAGS),mutations -count=1 -timeout 60m -run '^TestMutations$$' ./test/sim $(TESTFLAGS)

models:
	go test -tags $(TAGS) -count=1 -timeout 60m ./test/models -large $(TESTFLAGS)

complexity:
	$(TEST) ./test/complexity $(TESTFLAGS)

upgrades:
	$(call binary)
	$(TEST) -v -run '^Test(RollingUpgradeUnderLoad|UpgradeWithAllNodesStopped|OfferedStores|OfferedBackups)$$' ./test/e2e -all-releases $(TESTFLAGS)

soak:
	$(call binary)
	go run -tags $(TAGS) ./bench soak --binary "$$QUORUMTA_BIN" --no-restarts --messages $(MESSAGES)

ansible:
	$(call binary)
	$(TEST) -run '^TestAnsible' ./test/e2e -ansible $(TESTFLAGS)

active-directory:
	$(call binary)
	CI=true $(TEST) -run '^TestExchangeExample$$' ./test/e2e -samba $(TESTFLAGS)

recipes:
	$(call binary)
	CI=true $(TEST) -run '^TestRecipes$$' ./test/e2e -slow-recipes $(TESTFLAGS)

incidents:
	$(TEST) -run 'Notified$$|^TestAlertOutlives' ./node -incidents $(TESTFLAGS)

# The scenarios mostly wait, so two installations run at once. More would starve each other on two cores.
kubernetes:
	$(call binary)
	$(if $(KUBERNETES_BIN),export PATH="$(abspath $(KUBERNETES_BIN)):$$PATH")
	status=0
	$(TEST) -v -parallel 2 ./test/kubernetes -kubernetes $(TESTFLAGS) || status=1
	$(TEST) ./cmd/quorumta/kubecmd -helm helm || status=1
	exit $$status

# go test can fuzz only one target at a time. By default it spends up to a minute on minimizing each
# interesting input, which is longer than the run.
fuzz:
	status=0 targets=0
	packages=$$(go list -tags $(TAGS) -f '{{.Dir}}' $(PACKAGES))
	for package in $$packages; do
		for target in $$(grep -ohsP '^func \KFuzz\w*' "$$package"/*_test.go | grep -E '$(FUZZ)'); do
			echo "$$target in $$package"
			targets=$$((targets + 1))
			go test -tags $(TAGS) -run '^$$' -fuzz "^$$target\$$" -fuzztime $(FUZZTIME) -fuzzminimizetime 1s "$$package" || status=1
		done
	done
	[ $$targets -gt 0 ] || { echo "no fuzz target matches '$(FUZZ)' in $(PACKAGES)" >&2; exit 1; }
	exit $$status

long:
	$(call binary)
	status=0
	echo "simulating $(SEEDS) seeds from $(SEED)"
	go test -tags $(TAGS) -count=1 -timeout 0 -run '^TestSchedules$$' ./test/sim -seed $(SEED) -seeds $(SEEDS) || status=1
	go run -tags $(TAGS) ./bench faults --binary "$$QUORUMTA_BIN" --all || status=1
	make fuzz || status=1
	exit $$status

# The servers mostly wait, so the three programs run at once.
real-mail:
	$(call binary)
	CI=true $(TEST) -run '^TestMailLeavesAsFromPostfix$$' ./cmd/quorumta/importcmd -mailed=100 $(TESTFLAGS) &
	status=0
	CI=true $(TEST) -run '^TestMailLeavesAsFrom(Exim|Sendmail)$$' ./cmd/quorumta/importcmd -mailed=50 $(TESTFLAGS) || status=1
	wait $$! || status=1
	exit $$status

systemd:
	$(call binary)
	PGO=off go run ./deploy/package --to "$$dir/new"
	$(call released,$(OLDER),old)
	$(call released,$(PREVIOUS),previous)
	CI=true $(TEST) -run '^TestSystemd' ./test/e2e -packages "$$dir/new" -older-packages "$$dir/old" -previous-packages "$$dir/previous" $(TESTFLAGS)

lab:
	$(call binary)
	PGO=off go run ./deploy/package --to "$$dir"
	$(call released,$(PREVIOUS),previous)
	$(TEST) -v -timeout 0 -run '^TestSystemdByHand$$' ./test/e2e -packages "$$dir" -previous-packages "$$dir/previous" -by-hand

package:
	go run ./deploy/package --to dist

smoke:
	$(scratch)
	PGO=$(PGO) go run ./deploy/package --to "$$dir"
	deploy/package/smoke "$$dir"

reproducible:
	PGO=$(PGO) deploy/package/reproduce

fips:
	$(scratch)
	PGO=$(PGO) go run ./deploy/package --fips --to "$$dir"
	deploy/package/smoke "$$dir"

container:
	$(scratch)
ifeq ($(BINARIES),)
	CGO_ENABLED=0 PGO=$(PGO) deploy/build "$$dir" 0.0.0-test
	for program in quorumta quorumta-client; do
		! ldd "$$dir/$$program" &>/dev/null || { echo "$$program is not static" >&2; exit 1; }
		[[ $$("$$dir/$$program" version) = *' 0.0.0-test'* ]] || { echo "$$program reports another version" >&2; exit 1; }
	done
	(ulimit -v 262144; "$$dir/quorumta-client" newaliases) || { echo "quorumta-client cannot start in 256 MB" >&2; exit 1; }
endif
	$(TEST) -v -exec "$(CURDIR)/test/container/engine $(or $(abspath $(BINARIES)),$$dir)" ./test/container $(TESTFLAGS)

cross:
	$(scratch)
	CGO_ENABLED=0 GOOS=linux GOARCH=arm64 go build -o "$$dir" ./cmd/quorumta ./cmd/quorumta-client

fault-results:
	$(TEST) -run '^TestStoredFaultResultsSupportRelease$$' ./bench/report -release

# These checks are slow and rarely change their answer, so .ci/run leaves them out. Those that only compile
# use the CPU time during which the others wait for servers.
release-check:
	$(scratch)
	status=0
	nice -n 19 make --keep-going reproducible cross >"$$dir/builds" 2>&1 &
	make --keep-going fault-results incidents recipes real-mail systemd ansible active-directory kubernetes || status=1
	wait $$! || status=1
	cat "$$dir/builds"
	make --keep-going upgrades soak race race-node mutations models complexity smoke fips container || status=1
	exit $$status
