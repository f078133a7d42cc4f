# The stages of integration/test. Each is a function; that of a stage with parts gets the chosen part as its argument.
# shellcheck shell=bash

readonly usual=(prerequisites build format tidy client sdks unit scenarios tutorials quickstart)
readonly further=(release agents library providers simulations fuzz slurm engines programs hpc gpu monitoring model thread address long upgrades acts machines)

describe_stages() {
    cat <<'TEXT'
Default stages:

  prerequisites  Debian packages that are missing, ruff, mypy, the clouds' SDKs, Playwright, Biome, actionlint, and CRIU and wireguard-go beside the system
  build          everything; warnings are errors. It reuses a part of the quickstart's build
  format         swift format, shellcheck, ruff, tsc, Biome and actionlint find nothing, and the code of proto/ is up to date
  tidy           the repository's own rules: layers, imports, purity, comments, layout, links
  client         the Python package: mypy --strict, and its unit tests
  sdks           the providers for Azure, Google Cloud and OpenNebula: mypy --strict with their SDKs, and a site in each stand-in
  unit           the unit tests; those that need root, runc and CRIU fail without them
  scenarios      the short scenarios, with real agents, containers and checkpoints
  tutorials      the commands of the manual's three guides and of agents/examples, on machines made of namespaces
  quickstart     the quickstart, as a new user starts it

Slow stages:

  release        the programs as they are shipped: optimised, with the Swift library inside
  agents         units, completions, manual pages, scripts and the Debian package
  library        the example of ControlAPI, built as another package by a git URL, against a real agent
  providers      EC2 and S3 against moto, OpenStack against Keystone and Nova, the other clouds against stand-ins;
                 the first run installs them from PyPI
  simulations    more seeds of the random tests (RAFT_SEEDS, GODWIT_SEEDS), and the search for each planted bug
  fuzz           mutated job files, scripts, HCL, schedules, time zones, multipart bodies, ID tokens, SIF files and
                 dataset manifests; GODWIT_FUZZ_SECONDS (60) of CPU time for each parser
  slurm          the same scripts and commands under a real Slurm and under Godwit give the same files, ends and output; Godwit scales that Slurm
  engines        Snakemake, Dask, submitit, Parsl, py-tes and Cromwell run pipelines; the first run installs them
  programs       R, GROMACS and other real programs have the right result after crashes and migrations; the first run installs them
  hpc            agents without root, the archive, Apptainer, PRoot, firewalld, pilots and mirrored jobs; the first run installs Apptainer
  gpu            the declarations of NVML and CUDA against NVIDIA's headers; the first run installs them from PyPI
  monitoring     the alert rules under promtool; the dashboard's queries against Prometheus and real agents
  model          the manual's warm function with a real model; the first run downloads that from Hugging Face
  thread         the tests of what works with C's memory, under the thread sanitizer
  address        the same under the address sanitizer
  long           every scenario, the long ones too, with the shipped programs
  upgrades       the data that each release before the last has stored opens
  acts           the quickstart's acts `sites`, `elastic`, `service` and `function`, and `--web`
  machines       the package on Debian 12 and 13 under QEMU: systemd, cgroup v2, reboots, Docker, ufw
TEXT
}

# parts_of STAGE: prints what can be run alone as STAGE/PART, each with the build that it needs.
parts_of() {
    case $1 in
        unit) basename --multiple Tests/*Tests | sed '/^TidyTests$/d; s/$/ debug/' ;;
        acts) printf '%s debug\n' sites elastic service function web ;;
        machines) integration/stages/machines/run --list | sed 's|/.*| release|' | sort --unique ;;
        hpc)
            # Only the shipped programs run in a root file system without Swift.
            grep -l '^CHECKS' integration/stages/hpc/*.py | grep -v _benchmark | xargs basename -s .py |
                awk '{ print $1, /archive|apptainer|sif/ ? "release" : "debug" }'
            ;;
        long)
            build >&2
            # Four have stages of their own. Those that run alone measure speed.
            .build-debug/debug/integration list | grep -vE '^(SlurmEngines|TESEngines|RecoveredPrograms|FunctionModel) ' |
                sed -n 's/ (long):.*/ debug/p; s/ (long, alone):.*/ release/p'
            ;;
    esac
}

# Prints what --due chooses from: each check, its build, and the minutes that are assumed until it has passed once.
slow_checks() {
    local stage parts part kind
    local -A minutes=(
        [release]=30 [library]=15 [simulations]=15 [fuzz]=10 [engines]=20 [programs]=45 [gpu]=1 [thread]=20 [address]=20
        [upgrades]=15 [acts]=3 [machines]=25 [machines/from-file]=25 [long/ClusterOverSSH]=8 [long]=3 [long/GangManyFaults]=30 [long/DatabaseFaults]=25
    )
    for stage in "${further[@]}"; do
        parts=$(parts_of "$stage")
        if [[ -n $parts ]]; then
            while read -r part kind; do
                echo "$stage/$part $kind ${minutes[$stage/$part]:-${minutes[$stage]:-5}}"
            done <<<"$parts"
        elif [[ $stage =~ ^(release|agents|library|upgrades)$ ]]; then
            echo "$stage release ${minutes[$stage]:-5}"
        else
            echo "$stage debug ${minutes[$stage]:-5}"
        fi
    done
}

# The tests find the CRIU that install-criu put beside the system.
export PATH=/opt/godwit/criu/bin:$PATH

# Tests that are begun all at once wait for each other, and what they measure of time is then the others'.
export SWT_EXPERIMENTAL_MAXIMUM_PARALLELIZATION_WIDTH=8

# A target is worth a sanitizer where it works with C's memory, or shares memory between threads by its own word. Of the others the compiler proves
# that their threads do not disturb each other: TidyTests holds them to that. What they have of C is a system call here and there.
readonly watched='TLSTests ImageStoreTests LinuxSystemTests GPUTests'

readonly micromamba_folder=${XDG_CACHE_HOME:-$HOME/.cache}/godwit/micromamba
PATH+=:$micromamba_folder/bin
readonly ruff_release=ruff==0.17.8
readonly ruff_folder=${XDG_CACHE_HOME:-$HOME/.cache}/godwit/$ruff_release
readonly actionlint_release=actionlint=1.7.12
readonly actionlint_folder=${XDG_CACHE_HOME:-$HOME/.cache}/godwit/${actionlint_release/=/-}
readonly scanner_release=osv-scanner=2.2.2
readonly scanner_folder=${XDG_CACHE_HOME:-$HOME/.cache}/godwit/${scanner_release/=/-}

# What has to do with sockets, processes and containers takes real time. The other tests, simulations most of all, compute for minutes on
# every thread that there is: in one process with those, these would wait for a thread far longer than for what they test.
readonly real='^(Agent|Containers|Control|Jobs|LinuxSystem|Runtime|Sites|Subsystems|Transport)Tests\.'

# These need the servers that the stage `providers` starts.
readonly servers='\.Real(Cloud|Site|Storage)Tests/' stand_ins='\.StandInCloudTests/'
readonly clouds="$servers|$stand_ins"

# These test the simulations' checkers, by searching many seeds. The stage `simulations` runs them.
readonly planted='\.Planted(Cluster)?BugTests/'

# Once in a run: to find that nothing has changed takes 20 s.
build() {
    [[ -e $logs/built ]] || not_counted agents/packaging/build --debug --build-tests
    touch "$logs/built"
}
release() {
    [[ -e $logs/released ]] || not_counted agents/packaging/build
    touch "$logs/released"
}
# build_for STAGE [PART]: sets `binaries`. A whole stage, and all of --all, tests the shipped programs.
build_for() {
    if [[ -n ${2:-} && -z $progress ]] && parts_of "$1" | grep -x "$2 debug" >/dev/null; then
        build
        binaries=.build-debug/debug
    else
        release
        binaries=.build/release
    fi
}
# sanitized thread|address FOLDER: only what `watched` needs. Its reports name lines.
sanitized() {
    GODWIT_TARGETS=$watched agents/packaging/build --debug --build-tests --sanitize="$1" --scratch-path "$2" -Xswiftc -gline-tables-only
}

# tests FOLDER ARGUMENT ...: runs the unit tests that are built there.
tests() { bounded "${before_tests[@]}" swift test --skip-build --disable-xctest --scratch-path "$@"; }
before_tests=()

# Prints the packages of earlier releases, oldest first.
released() {
    local package
    [[ -n ${GODWIT_RELEASED:-} ]] || return 0
    for package in "$GODWIT_RELEASED"/godwit_*_"$(dpkg --print-architecture)".deb; do
        [[ ! -e $package ]] || printf '%s %s\n' "$(dpkg-deb --field "$package" Version)" "$package"
    done | sort --version-sort | cut -d ' ' -f 2-
}

# scenarios_of PROGRAMS PACKAGE ARGUMENT ...: scenarios that upgrade begin with that package; without one they say that none was tried.
scenarios_of() {
    local before=()
    if [[ -n $2 ]]; then
        dpkg-deb --extract "$2" "$logs/${2##*/}"
        before=(--before "$logs/${2##*/}/usr/bin")
    fi
    bounded .build-debug/debug/integration run --seed "$GODWIT_FIRST_SEED" --programs "$PWD/$1" "${before[@]}" "${@:3}"
}

model() {
    local folder=${XDG_CACHE_HOME:-$HOME/.cache}/godwit/model
    build
    if [[ ! -e $folder/installed ]]; then
        # The commands of the manual, but for this machine's Python, which stands in for the image.
        grep -E '^(python3 -m venv |/srv/embed/tools/)' agents/docs/using/warm-functions.md |
            sed "s|/srv/embed|$folder|g; s|--python-version [0-9.]*||" | PATH=/usr/bin:$PATH HF_HUB_DISABLE_TELEMETRY=1 bash -e
        touch "$folder/installed"
    fi
    GODWIT_EMBED=$folder scenarios_of .build-debug/debug '' FunctionModel
}

prerequisites() {
    local installer process processes=() status=0
    agents/packaging/prerequisites
    # Side by side, because they mostly wait for downloads.
    for installer in agents/packaging/install-{criu,wireguard,ssh} integration/scenarios/python/login/install integration/stages/python/install install_sdks install_tools; do
        "$installer" &
        processes+=($!)
    done
    for process in "${processes[@]}"; do wait "$process" || status=$?; done
    return "$status"
}

install_sdks() { integration/stages/providers/with-stand-ins --install; }

install_tools() {
    # Some linters come from conda-forge.
    if [[ -z $(command -v micromamba) ]]; then
        mkdir -p "$micromamba_folder"
        curl --fail --silent --show-error --location \
            "https://conda.anaconda.org/conda-forge/linux-${HOSTTYPE/x86_/}/micromamba-2.3.3-0.tar.bz2" |
            tar --extract --bzip2 --directory "$micromamba_folder" bin/micromamba
    fi
    integration/scenarios/python/web/tools install
    # Debian 12 has no ruff.
    if [[ ! -x $ruff_folder/bin/ruff ]]; then
        /usr/bin/python3 -m venv "$ruff_folder"
        "$ruff_folder/bin/pip" install --quiet --disable-pip-version-check "$ruff_release"
    fi
    if [[ ! -x $actionlint_folder/bin/actionlint ]]; then
        micromamba create --quiet --yes --prefix "$actionlint_folder" --channel conda-forge "$actionlint_release"
    fi
    if [[ ! -x $scanner_folder/bin/osv-scanner ]]; then
        micromamba create --quiet --yes --prefix "$scanner_folder" --channel conda-forge "$scanner_release"
    fi
}

format() {
    swift format lint --strict --recursive --parallel Package.swift Sources Tests integration
    # Every script, by its first line.
    find . \( -name .git -o -name '.build*' \) -prune -o -type f -print0 |
        xargs -0 awk 'FNR == 1 { if (/^#!.*[\/ ](ba|da|k)?sh( |$)/) print FILENAME; nextfile }' |
        xargs -d '\n' shellcheck --external-sources --check-sourced
    "$ruff_folder/bin/ruff" check --no-cache agents integration
    integration/scenarios/python/web/tools lint
    "$actionlint_folder/bin/actionlint" .github/workflows/*
    proto/generate --check
}

tidy() {
    # A package of its own: it needs none of Godwit's modules, so it can run before they are built.
    local folder=.build-tidy/package
    mkdir -p "$folder/Tests"
    ln -sfn "$PWD/Tests/TidyTests" "$folder/Tests/TidyTests"
    printf '// swift-tools-version: 6.3\nimport PackageDescription\nlet package = Package(name: "tidy", targets: [.testTarget(name: "TidyTests")])\n' \
        >"$folder/Package.swift"
    swift test --package-path "$folder" --scratch-path .build-tidy/build
}

client() {
    local tools
    tools=$(integration/stages/python/install)
    "$tools/bin/mypy" --config-file agents/python/pyproject.toml --cache-dir "$tools/cache" agents/python/{src,tests}
    # This finds a function that Windows lacks.
    "$tools/bin/mypy" --config-file agents/python/pyproject.toml --cache-dir "$tools/cache/win32" --platform win32 agents/python/src
    "$tools/bin/mypy" --check-untyped-defs --cache-dir "$tools/cache/batch" agents/batch/slurm-power
    bounded env PYTHONPATH=agents/python/src "$tools/bin/python" -B -m unittest discover --start-directory agents/python/tests
}

sdks() {
    integration/stages/providers/with-stand-ins --types
    bounded integration/stages/providers/with-stand-ins --tests -k a_site_is_made
}

unit() {
    build
    if (($#)); then
        tests .build-debug --filter "^$1\\." --skip "$clouds" --skip "$planted"
        return
    fi
    bounded python3 -B -m unittest discover --start-directory integration/harness/python
    tests .build-debug --skip "$real" --skip "$clouds" --skip "$planted"
    tests .build-debug --filter "$real" --skip "$clouds"
}

simulations() {
    build
    export GODWIT_SEEDS=${GODWIT_SEEDS:-100} RAFT_SEEDS=${RAFT_SEEDS:-200}
    tests .build-debug --filter "$planted" --filter '^(Raft|ClusterSim)Tests\.(Cluster)?SimulationTests/' \
        --filter '^ClusterSimTests\.(RandomCommand|MigrationSimulation)Tests/' --filter '^PlacementTests\.PlanTests/' | tee "$logs/seeds.log"
    [[ $(grep -acE 'Suite (Planted(Cluster)?Bug|(Cluster)?Simulation)Tests passed' "$logs/seeds.log") == 4 ]]
}

providers() {
    build
    before_tests=(integration/stages/providers/with-clouds)
    # One at a time, because some tests count what is left in a server.
    tests .build-debug --no-parallel --filter "$servers" | tee "$logs/clouds.log"
    # A filter that finds no test is no failure to `swift test`.
    [[ $(grep -acE 'Suite Real(Cloud|Site|Storage)Tests passed' "$logs/clouds.log") == 3 ]]
    bounded integration/stages/providers/with-stand-ins --tests
    before_tests=(integration/stages/providers/with-stand-ins)
    tests .build-debug --filter "$stand_ins" | tee "$logs/stand-ins.log"
    grep -aq 'Suite StandInCloudTests passed' "$logs/stand-ins.log"
}

# A failure prints its input.
fuzz() {
    build
    export GODWIT_FUZZ_SECONDS=${GODWIT_FUZZ_SECONDS:-60} GODWIT_FUZZ_SEED=${GODWIT_FUZZ_SEED:-$GODWIT_FIRST_SEED}
    tests .build-debug --filter '\.FuzzTests/parserSurvives' | tee "$logs/parsers.log"
    grep -aq '^fuzz jobFile: ' "$logs/parsers.log"
}

slurm() {
    agents/packaging/prerequisites slurm
    build
    bounded integration/stages/slurm/run --programs .build-debug/debug
    bounded integration/stages/slurm/power-saving --programs .build-debug/debug
}

engines() {
    # Jobs that run with the node's programs see /opt.
    export GODWIT_ENGINES=/opt/godwit/engines
    integration/scenarios/python/engines/install "$GODWIT_ENGINES"
    build
    scenarios_of .build-debug/debug '' SlurmEngines TESEngines
}

programs() {
    time_limit=65m
    agents/packaging/prerequisites programs
    build
    scenarios_of .build-debug/debug '' RecoveredPrograms
}

hpc() {
    local modules=("$@")
    time_limit=90m
    (($#)) || mapfile -t modules < <(parts_of hpc | cut -d ' ' -f 1)
    build_for hpc "$@"
    not_counted integration/stages/hpc/install "$binaries"
    integration/scenarios/python/web/tools install
    bounded integration/stages/hpc/run --programs "$binaries" "${modules[@]}"
}

gpu() {
    local headers
    headers=$(integration/stages/gpu/install)
    integration/harness/python/with-harness python3 -B integration/stages/gpu/declarations.py "$headers"
}

monitoring() {
    agents/packaging/prerequisites monitoring
    build
    bounded integration/stages/monitoring/run .build-debug/debug
}

# The closing line of a sanitizer run says "passed" even after a finding: only the exit status counts.
thread() {
    export GODWIT_TARGETS=$watched
    sanitized thread .build-tsan
    # The Swift libraries are not built for the sanitizer, so what they promise has to be told to it: hooks.c says more. It uses a calling
    # convention that only the compiler beside Swift's knows for sure.
    local clang hooks=$PWD/.build-tsan/hooks.so
    clang=$(dirname "$(readlink -f "$(command -v swift)")")/clang
    "$clang" -D_GNU_SOURCE -O2 -Wall -Wextra -Werror -shared -fPIC -o "$hooks" integration/stages/thread/hooks.c
    # What stays is reference counts: a buffer that NIO finds unshared was given back by whoever had read it.
    printf 'race:NIOCore10ByteBufferV%s\n' 9_setBytes 8_StorageC07realloc >"$logs/thread.supp"
    before_tests=(env LD_PRELOAD="$hooks" TSAN_OPTIONS="halt_on_error=0 suppressions=$logs/thread.supp")
    # These send the same threads over ever more data.
    tests .build-tsan --sanitize=thread --skip "$real" \
        --skip '^ImageStoreTests\.(Archive|Damage|PagePieces|SealedImage|SharedData|StoredPages)Tests'
    tests .build-tsan --sanitize=thread --filter "$real" --skip "$clouds"
}

address() {
    # Leaks are not looked for: the Swift runtime keeps its metadata to the end on purpose.
    export GODWIT_TARGETS=$watched ASAN_OPTIONS=detect_leaks=0
    sanitized address .build-asan
    tests .build-asan --sanitize=address
}

agents() {
    release
    not_counted agents/packaging/prerequisites archive
    agents/packaging/verify
}

library() {
    release
    integration/stages/library/run build "$logs/library"
    bounded integration/stages/library/run run "$logs/library" .build/release
}

# Several at a time: most of them mostly wait.
scenarios() {
    # They take up to 27 minutes on two slow cores.
    time_limit=45m
    build
    scenarios_of .build-debug/debug "$(released | tail -n 1)" --short --at-once 5 --kills 10
}

# The first page sets up the cluster for the others, and the second connects their user.
tutorials() {
    build
    bounded integration/stages/tutorials/run .build-debug/debug agents/docs/getting-started/{first-cluster,first-job,from-slurm}.md agents/examples/README.md
}

# install_for SCENARIO | --all
install_for() {
    local python=integration/scenarios/python
    case $1 in
        --all | TriggerServers | TESPipelines | FunctionsOfOSCAR | FunctionSites | DatasetContent | CompleteBackup) "$python/triggers/install" ;;&
        --all | FunctionsInAWS) "$python/aws/install" ;;&
        --all | WorkspacePrograms) "$python/web/tools" install-workspaces ;;&
        --all | ServerImages | ServiceState | DatabaseFaults | StableAddresses) agents/packaging/prerequisites servers ;;&
        --all | ConvertedStacks | ImagePulls | ImagesAcrossUpgrade) agents/packaging/prerequisites registry ;;&
        --all | ProjectRuns | PythonLibrary) agents/packaging/prerequisites registry && integration/harness/python/with-harness python3 -B "$python/projects/digits.py" ;;&
        --all | ProjectEnvironments | ImageBuilds) agents/packaging/prerequisites registry && integration/harness/python/with-harness python3 -B "$python/images/package_index.py" ;;&
        --all | MessageQueues | QueueAutoscaling | QueueBurst) agents/packaging/prerequisites queues && integration/stages/providers/with-clouds --python >/dev/null ;;&
        --all | ACMECertificates) agents/packaging/prerequisites acme ;;&
        --all | RouteOptions) agents/packaging/prerequisites grpc ;;&
        --all | ComposeApplication) agents/packaging/prerequisites servers registry && integration/harness/python/with-harness python3 -B "$python/applications/wheels.py" ;;&
        --all | OrthancBehindLogin) agents/packaging/prerequisites triggers ;;&
        --all | ClusterOverSSH) "$python/hosts/install" ;;&
        --all | GangExamples) "$python/gangs/install" ;;&
        --all | NestedContainers) "$python/isolation/install-apptainer" ;;&
        --all | RemoteGPUs | RemoteGPUBenchmark) "$python/gpu/install-pocl" ;;&
        --all | DatasetProvenance) "$python/datasets/install-prov" ;;&
        --all | RecoveredPrograms | ProgressAndUsage) agents/packaging/prerequisites programs ;;
    esac
}

long() {
    # GangManyFaults alone may take 40 minutes, and as long again when it is retried.
    time_limit=150m
    not_counted install_for "${1:---all}"
    build
    build_for long "$@"
    scenarios_of "$binaries" "$(released | tail -n 1)" "${1:---all}" --at-once 6 --kills 30 ${progress:+--resume "$progress/scenarios"}
}

# The newest release is what the other stages upgrade from.
upgrades() {
    local package packages
    build
    release
    mapfile -t packages < <(released | head -n -1)
    ((${#packages[@]})) || echo 'not tried: an upgrade from a release before the last (GODWIT_RELEASED)'
    for package in "${packages[@]}"; do
        scenarios_of .build/release "$package" --at-once 4 StoppedUpgrade SecretsAreSealed
    done
}

machines() {
    local package before
    agents/packaging/prerequisites machines
    release
    package=$(agents/packaging/build-deb --output "$logs")
    before=$(released | tail -n 1)
    time_limit=100m
    bounded integration/stages/machines/run --package "$package" ${before:+--before "$before"} "$@"
}

# It measures what the machine gives. A deadline that was missed only because other work took the processors is met the next time.
act() {
    local first=$logs/quickstart-${1:-one}-first.log second=$logs/quickstart-${1:-one}-second.log status=0
    bounded agents/quickstart "$@" --no-color 2>&1 | tee "$first" || status=$?
    grep -q '^quickstart: the deadline was not met' "$first" || return "$status"
    bounded agents/quickstart "$@" --no-color 2>&1 | tee "$second"
    printf 'shaky: quickstart missed its deadline, and met it when it ran again; see %s and %s\n' "$first" "$second"
}

quickstart() { act; }

acts() {
    if (($#)); then
        act "${1/#web/--web}" --no-install </dev/null
        return
    fi
    agents/packaging/build --debug
    # It computes nothing, so the second act does not notice it.
    bounded agents/quickstart elastic --no-install --no-build --no-color --state "$logs/elastic" >"$logs/elastic.log" 2>&1 &
    local elastic=$! status=0
    act sites --no-install --no-build || status=$?
    wait "$elastic" || status=$?
    cat "$logs/elastic.log"
    act service --no-install --no-build || status=$?
    act --web --no-install --no-build </dev/null || status=$?
    act function --no-install --no-build || status=$?
    return "$status"
}
