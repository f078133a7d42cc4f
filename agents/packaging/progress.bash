# shellcheck shell=bash
# Turns the output of `swift build` into an estimate of the remaining time. SwiftPM's own count of steps is no measure:
# its total grows during the build, and half of the steps take no time.

# module_weight LIST: the size of the listed source files, without comments. Compressed, it predicts the compiler's time
# better, because generated code is repetitive and cheap.
module_weight() {
    { xargs --no-run-if-empty grep -hv '^ *//' <"$1" 2>/dev/null || true; } | gzip -1 | wc -c
}

# progress_line SECONDS DONE TOTAL
progress_line() {
    local percent=$((100 * $2 / $3))
    printf '%d min %02d s: %d %% compiled' $(($1 / 60)) $(($1 % 60)) "$percent"
    # SwiftPM is still listing modules while it compiles the first ones.
    ((percent < 10 || percent == 100)) || printf ', about %d min left' $(($1 * ($3 - $2) / $2 / 60 + 1))
    printf '\n'
}

# report_progress SCRATCH debug|release INTERVAL: copies its input, with a line of progress at most every INTERVAL seconds
# in place of SwiftPM's steps.
report_progress() {
    local line list module finished total began=$SECONDS said=$SECONDS
    local -A weights=() compiled=()
    # Only in a first build is it known which modules remain.
    local is_first=yes
    ! compgen -G "$1/*-linux-*/$2/Modules/*.swiftmodule" >/dev/null || is_first=no
    while IFS= read -r line || [[ -n $line ]]; do
        case $line in
            'Building for '*) began=$SECONDS ;;
            # SwiftPM names a module when it has been compiled.
            \[*/*\]\ Compiling\ *.swift)
                read -r _ _ module _ <<<"$line"
                compiled[$module]=1
                ((SECONDS - said >= $3)) || continue
                said=$SECONDS
                [[ $is_first == yes ]] || { echo "modules compiled: ${#compiled[@]}, the last one $module"; continue; }
                finished=0
                total=0
                for list in "$1"/*-linux-*/"$2"/*.build/sources; do
                    [[ -e $list ]] || continue
                    module=${list%.build/sources}
                    module=${module##*/}
                    [[ -n ${weights[$module]:-} ]] || weights[$module]=$(module_weight "$list")
                    total=$((total + ${weights[$module]}))
                    finished=$((finished + ${compiled[$module]:-0} * ${weights[$module]}))
                done
                ((total == 0)) || progress_line $((said - began)) "$finished" "$total"
                ;;
            \[*/*\]\ * | *"ignoring '-enable-batch-mode'"* | 'remark: Incremental compilation has been disabled'*) ;;
            'Fetched '* | 'Computing version '* | 'Computed '* | 'Creating working copy '* | 'Working copy of '*) ;;
            *) printf '%s\n' "$line" ;;
        esac
    done
}
