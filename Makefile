# Everything runs in .venv; only `make system` touches the machine (apt, root).
SHELL := /bin/bash
# A distribution builds its Python with all optimisations, a plain build that comes first on the path is a fifth slower.
PYTHON ?= $(shell /usr/bin/python3 -c 'import ensurepip, sys; sys.exit(sys.version_info < (3, 11))' 2> /dev/null \
	&& echo /usr/bin/python3 || echo python3)
BIN := .venv/bin
ARGS ?=
# Our programs start hundreds of times in the tests: what Python has compiled is kept, whatever the environment says.
unexport PYTHONDONTWRITEBYTECODE
# uv installs in seconds what takes pip minutes; where it cannot reach a package index that pip knows, pip does it.
PIP := $(BIN)/python -m pip install --quiet --disable-pip-version-check
install = $(BIN)/uv pip install --quiet --python $(BIN)/python $(1) || $(PIP) $(1)

.PHONY: help setup production setup-dev system services demo test check docs bench bench-peers performance migration fhir simulate booking register chaos mutants malformed former lock release weaknesses clean
.DEFAULT_GOAL := help

help: ## this list
	@grep -hE '^[a-z-]+:.*##' $(MAKEFILE_LIST) | sed 's/:.*## /\t/' | column -t -s $$'\t'

setup: .venv/.runtime ## the virtual environment with what medmost needs to run
production: ## on a server: medmost without the stand, in a new .venv
	rm -rf .venv build/production
	$(MAKE) .venv/bin/uv
	$(BIN)/python tools/production.py build/production
	$(call install,--require-hashes -r build/production/requirements.txt)
	$(call install,--no-deps --no-build-isolation ./build/production)
setup-dev: .venv/.dev ## the same with what tests and checks need

.venv/bin/python:
	$(PYTHON) -m venv .venv

.venv/bin/uv: requirements-installer.txt | .venv/bin/python
	$(PIP) --require-hashes -r requirements-installer.txt
	touch $@

.venv/.runtime: requirements.txt pyproject.toml | .venv/bin/uv
	$(call install,--require-hashes -r requirements.txt)
	$(call install,--no-deps --no-build-isolation --editable .)
	touch $@

.venv/.dev: requirements-dev.txt .venv/.runtime
	$(call install,--require-hashes -r requirements-dev.txt)
	touch $@

system: ## Debian packages (root): GOST engine, Chromium, PostgreSQL, RabbitMQ, Java, Node.js
	bash .ci/system

demo: setup ## the stand, the sync and the console; ARGS="--once --people 1000 --seed 7" runs once
	$(BIN)/python -m medmost_demo.demo $(ARGS)

JOBS := $(shell expr $$(nproc) + 2) # whole flows wait for much of their time
test: setup-dev ## all tests
	$(BIN)/python -m pytest -n $(JOBS) --dist loadfile --no-loadscope-reorder $(ARGS)

# Looks for keys and tokens that were committed by mistake. It asks nobody whether they are in force.
SECRETS := $(BIN)/kingfisher scan --quiet --no-validate --no-update-check --git-history none \
	--exclude __pycache__ --skip-regex 'PEM \(-----BEGIN'

check: setup-dev ## ruff, mypy --strict, floors, dependencies, secrets, generated documents
	$(BIN)/ruff check src tests benchmarks tools docs
	$(BIN)/ruff format --check src tests benchmarks tools docs
	$(BIN)/mypy
	$(BIN)/lint-imports
	$(BIN)/deptry src
	$(SECRETS) src tests docs deploy tools benchmarks .ci
	$(BIN)/python docs/build.py --check

docs: setup-dev ## the documentation, into site/
	$(BIN)/python docs/build.py
	$(BIN)/mkdocs build --quiet --strict

pictures: setup-dev ## the documentation's screenshots anew, as the browser tests see the pages
	MEDMOST_PICTURES=docs/images $(BIN)/python -m pytest $$(grep -l 'await picture(' tests/browser/test_*.py) $(ARGS)

services: setup ## private PostgreSQL, RabbitMQ and Kafka on free ports, FHIR servers too; ARGS="start", "start hapi", "env" or "stop"
	$(BIN)/python tools/services.py $(ARGS)

bench: setup-dev ## what a record costs, beside the ceiling; ARGS="--only NAME --json FILE", --beside COMMIT
	$(BIN)/python -m benchmarks $(ARGS)

bench-peers: setup-dev ## other programs at the same job as medmost, each installed into a folder of its own; ARGS="--rounds N"
	$(BIN)/python -m benchmarks.peers $(ARGS)

performance: setup-dev ## measures what the page Performance shows, and writes it there; ARGS="--minutes 40 --only peers"
	$(BIN)/python -m benchmarks.performance $(ARGS)

chaos: setup-dev ## several workers over PostgreSQL and each broker, killed again and again; ARGS="--broker NAME --seconds S --seed N", --alone, --faults
	PYTHONPATH=tests $(BIN)/python -m chaos $(ARGS)

migration: setup-dev ## 200,000 objects migrated through 20 kills, judged from outside; ARGS="--people N --kills N --seed N"
	PYTHONPATH=tests $(BIN)/python -m support.e2e.migrating $(ARGS)

fhir: setup-dev ## a FHIR server that others wrote in place of EMIAS, medmost killed again and again; ARGS="--server medplum --kills N"
	PYTHONPATH=tests $(BIN)/python -m support.e2e.fhir_kills $(ARGS)

simulate: setup-dev ## the whole engine between two simulated systems; ARGS="--seconds 600 --seed N", --kills, --documents N, --planted, --stepped, --day
	PYTHONPATH=tests $(BIN)/python -m simulation $(ARGS)

booking: setup-dev ## random days of booking through КУ ФЭР; ARGS="--days 500 --seed N", --workers SECONDS, --story
	PYTHONPATH=tests $(BIN)/python -m support.fakes.fer_scenarios $(ARGS)

register: setup-dev ## medmost killed again and again while the stand's РЭМД errs; ARGS="--kills 20 --patients 10 --seed N"
	PYTHONPATH=tests $(BIN)/python -m support.e2e.register_kills $(ARGS)

mutants: setup-dev ## every small change to the pure heart must be noticed by its tests; ARGS="merge identity --jobs 2", way for the branches on the way of a record
	PYTHONPATH=tests $(BIN)/python -m mutants $(ARGS)

malformed: setup-dev ## a million malformed inputs for whatever reads from outside; ARGS="-k tokens"
	MEDMOST_FULL=1 $(BIN)/python -m pytest tests/unit/files/test_malformed_input.py $(ARGS)

RELEASED := e23ecac
former: setup-dev ## the released program goes on with its state after an update was taken back
	test -x build/former/.venv/bin/medmost || { mkdir -p build/former \
		&& git archive $(RELEASED) | tar -x -C build/former && $(MAKE) -C build/former setup; }
	MEDMOST_FORMER=$(CURDIR)/build/former/.venv/bin $(BIN)/python -m pytest tests/e2e/cli/test_former_program.py $(ARGS)

COMPILE := $(BIN)/uv pip compile --quiet --universal --python-version 3.11 --generate-hashes --no-emit-index-url --no-header
lock: setup-dev ## fresh hashed locks; ARGS=--upgrade takes the newest versions
	$(COMPILE) $(ARGS) pyproject.toml build-requirements.in -o requirements.txt
	$(COMPILE) $(ARGS) -c requirements.txt --group dev -o requirements-dev.txt
	$(COMPILE) $(ARGS) --group release -o requirements-release.txt
	echo uv | $(COMPILE) - -o requirements-installer.txt

release: setup-dev ## packages, components with their licences, changes and checksums, into dist/
	$(BIN)/python -m tools.release

weaknesses: setup-dev ## known weaknesses of the libraries, and whether they are mended in the promised time
	$(BIN)/python -m tools.libraries

clean:
	rm -rf .venv site build dist
