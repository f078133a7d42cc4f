# What the install-* scripts share: their arguments, and packages of Debian's newest suite, unpacked and not installed.
# Who reads this has set `package` (one, or an array), `wanted` (the same for people), `root` and `usage`.

readonly suite=sid me=${0##*/}
force=no
apt_folder=/etc/apt
only_print=no

say() { printf '%s: %s\n' "$me" "$*"; }
fail() { printf '%s: %s\n' "$me" "$*" >&2; exit 1; }

# shellcheck source=agents/packaging/licences.bash
. "$(dirname "${BASH_SOURCE[0]}")/licences.bash"

while (($#)); do
    case $1 in
        --root) (($# > 1)) || { usage >&2; exit 2; }; root=$2; shift 2 ;;
        --root=*) root=${1#*=}; shift ;;
        --apt) (($# > 1)) || { usage >&2; exit 2; }; apt_folder=$2; shift 2 ;;
        --apt=*) apt_folder=${1#*=}; shift ;;
        --force) force=yes; shift ;;
        --print-source) only_print=yes; shift ;;
        -h | --help) usage; exit 0 ;;
        *) printf '%s: unknown argument %s\n\n' "$me" "$1" >&2; usage >&2; exit 2 ;;
    esac
done
[[ $root == /* ]] || fail "--root must be an absolute path, not '$root'"
[[ $root != *[[:space:]\'\"]* ]] || fail "--root must not contain spaces or quotes: '$root'"

# --- The archive: the machine's own, at another suite ---------------------------------------------------------------
# Every field or option of an entry is kept (keys, proxies, trust), only suite and components change. Archives of others may
# name their suites like Debian's, so there can be several candidates; the first that has the package is taken.
# shellcheck source=/dev/null
codename=$(. /etc/os-release && printf '%s' "${VERSION_CODENAME:-}")

# candidates FOLDER: writes each entry into a file of its own, those of the machine's own suite first.
candidates() {
    local file
    for file in "$apt_folder"/sources.list.d/*.sources; do
        awk -v want="$codename" -v suite="$suite" -v target="$1" -v name="${file##*/}" '
            function flush(   i, n, words, rank) {
                rank = 0
                n = split(suites, words, /[ \t]+/)
                for (i = 1; i <= n; i++) {
                    if (words[i] == want) rank = 1
                    else if (!rank && (words[i] == "stable" || words[i] == suite)) rank = 2
                }
                if (rank && types ~ /(^|[ \t])deb([ \t]|$)/ && components ~ /(^|[ \t])main([ \t]|$)/ && enabled !~ /^no/)
                    printf "Types: deb\nSuites: %s\nComponents: main\n%s", suite, rest > (target "/" rank "-" name "-" ++count ".sources")
                suites = types = components = enabled = rest = field = ""
            }
            /^#/ { next }
            /^[ \t]*$/ { flush(); next }
            /^[ \t]/ { if (field == "rest") rest = rest $0 "\n"; else if (field == "suites") suites = suites " " $0; next }
            {
                key = tolower($0); sub(/:.*/, "", key); value = $0; sub(/^[^:]*:[ \t]*/, "", value)
                if (key == "suites") { suites = value; field = "suites" }
                else if (key == "types") { types = value; field = "" }
                else if (key == "components") { components = value; field = "" }
                else if (key == "enabled") { enabled = tolower(value); field = "" }
                else { rest = rest $0 "\n"; field = "rest" }
            }
            END { flush() }' "$file"
    done
    for file in "$apt_folder"/sources.list "$apt_folder"/sources.list.d/*.list; do
        [[ -r $file ]] || continue
        awk -v want="$codename" -v suite="$suite" -v target="$1" -v name="${file##*/}" '
            $1 == "deb" {
                line = $0; sub(/[ \t]*#.*/, "", line); sub(/^[ \t]*deb[ \t]+/, "", line)
                options = ""
                if (line ~ /^\[/) { options = line; sub(/\].*/, "] ", options); sub(/^\[[^]]*\][ \t]*/, "", line) }
                n = split(line, words, /[ \t]+/)
                main = 0
                for (i = 3; i <= n; i++) if (words[i] == "main") main = 1
                rank = words[2] == want ? 1 : words[2] == "stable" || words[2] == suite ? 2 : 0
                if (main && rank)
                    printf "deb %s%s %s main\n", options, words[1], suite > (target "/" rank "-" name "-" ++count ".list")
            }' "$file"
    done
}

shopt -s nullglob
if [[ $only_print == yes ]]; then
    work=$(mktemp -d)
    trap 'rm -rf "$work"' EXIT
    candidates "$work"
    found=("$work"/*)
    ((${#found[@]})) || fail "no entry below $apt_folder has the suite '${codename:-unknown}' with component main"
    cat "${found[0]}"
    exit 0
fi

# leave_if_bundled PATH: in Godwit's package the program lies beside this script, and the agent takes that one first.
leave_if_bundled() {
    local program
    program=$(dirname "${BASH_SOURCE[0]}")/$1
    [[ $force == no && -x $program ]] || return 0
    say "$program comes with Godwit's package; nothing to do"
    exit 0
}

lock() {
    mkdir -p "$root/bin"
    exec 8>"$root/.lock"
    flock -w 300 8 || fail "another $me has held $root/.lock for 5 minutes; let it end, then try again"
}

# Leaves the package and everything it needs, as if nothing were installed, in $work/tree; `packages` are their files.
unpack() {
    local source sources status file
    [[ -n $(command -v apt-get) && -n $(command -v dpkg) ]] ||
        fail "apt-get and dpkg are needed. On another distribution install $wanted yourself and put it in PATH."

    # Inside root, so that the last step is a rename within one file system.
    work=$(mktemp -d "$root/.install.XXXXXX")
    trap 'rm -rf "$work"' EXIT

    mkdir "$work/candidates"
    candidates "$work/candidates"
    sources=("$work"/candidates/*)
    ((${#sources[@]})) || fail "no entry below $apt_folder has the suite '${codename:-unknown}' with component main, so there is no" \
        "archive to take ${package[*]} from. Add a Debian source there, or install $wanted yourself and put it in PATH."

    mkdir -p "$work"/cache/archives/partial "$work"/parts
    : >"$work/status"
    cat >"$work/apt.conf" <<CONF
Dir::Etc::SourceList "/dev/null";
Dir::Etc::SourceParts "$work/parts";
Dir::State::Lists "$work/lists";
Dir::State::Status "$work/status";
Dir::State::Extended_States "$work/extended_states";
Dir::Cache "$work/cache";
Dir::Cache::pkgcache "pkgcache.bin";
Dir::Cache::srcpkgcache "srcpkgcache.bin";
Dir::Log "$work";
APT::Sandbox::User "root";
APT::Architecture "$(dpkg --print-architecture)";
APT::Install-Recommends "false";
APT::Update::Error-Mode "any";
Acquire::Languages "none";
Acquire::Retries "3";
#clear APT::Architectures;
#clear APT::Update::Pre-Invoke;
#clear APT::Update::Post-Invoke;
#clear APT::Update::Post-Invoke-Success;
#clear APT::NeverAutoRemove;
#clear DPkg::Pre-Install-Pkgs;
#clear DPkg::Post-Invoke;
CONF
    apt() { apt-get -qq -c "$work/apt.conf" "$@" >"$work/log" 2>&1; }

    say "downloading ${package[*]} and the libraries from the suite $suite"
    for source in "${sources[@]}"; do
        rm -rf "$work"/parts/* "$work/lists"
        mkdir -p "$work/lists/partial"
        # apt accepts fewer characters in a file name than a file system.
        cp "$source" "$work/parts/godwit.${source##*.}"
        status=0
        { apt update && apt install --yes --download-only "${package[@]}"; } || status=$?
        ((status != 0)) || break
        { printf '%s\n' "From this source:"; cat "$source" "$work/log"; } >>"$work/failures"
    done
    ((status == 0)) || {
        cat "$work/failures" >&2
        fail "apt could not download ${package[*]} from the suite $suite of this machine's archive (see above); is it reachable?"
    }

    packages=("$work"/cache/archives/*.deb)
    ((${#packages[@]})) || fail "apt reported success but left no packages"
    mkdir "$work/tree"
    for file in "${packages[@]}"; do
        dpkg -x "$file" "$work/tree" || fail "could not unpack ${file##*/}; is the disk full?"
    done
}

# write_notices FOLDER FILE...: for the packages that hold these files of $work/tree, writes their copyright files and `sources`,
# a list of their source packages with versions. Whoever passes the files on must pass these on too.
write_notices() {
    local folder=$1 file name source version
    shift
    mkdir -p "$folder"
    realpath --relative-to="$work/tree" "$@" | sed 's|^|./|' >"$work/used"
    for file in "${packages[@]}"; do
        grep -qxFf "$work/used" <<<"$(dpkg-deb --fsys-tarfile "$file" | tar -t)" || continue
        # shellcheck disable=SC2016 # They are dpkg's variables.
        read -r name source version < <(dpkg-deb --show --showformat '${Package} ${source:Package} ${source:Version}\n' "$file")
        cp "$work/tree/usr/share/doc/$name/copyright" "$folder/$source.copyright" || fail "the package $name has no copyright file"
        echo "$source $version"
        while read -r source version; do
            [[ -e $folder/$source.copyright ]] || linked_licence "$source" "$folder/$source.copyright" -c "$work/apt.conf"
            echo "$source $version"
        done < <(dpkg-deb --field "$file" Built-Using Static-Built-Using | built_using)
    done >"$folder/sources"
    sort -u -o "$folder/sources" "$folder/sources"
}
