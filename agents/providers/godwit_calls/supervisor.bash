# The entry point of a function's image in AWS. In Lambda it serves calls; in Batch it runs one.
# It has no credentials: each call brings presigned URLs for its own objects.
# shellcheck shell=bash
# shellcheck disable=SC2154 # the file of the call sets these variables

set -uo pipefail
shopt -s dotglob nullglob
# It empties /tmp, so it must not run outside its image.
[[ $0 == /.godwit/supervisor ]] || exit 64
export LC_ALL=C OPENSSL_CONF=/dev/null
readonly own=/tmp/.godwit live_bytes=$((1 << 20)) last_bytes=$((15 << 20))
readonly loader=(/.godwit/lib/ld.so --library-path /.godwit/lib)

tool() { "${loader[@]}" "/.godwit/bin/$1" "${@:2}"; }
fetch() { tool curl -q --silent --globoff --cacert /.godwit/certificates.pem --connect-timeout 10 "$@"; }
s3() { fetch --speed-limit 1 --speed-time 30 "$@"; }
put() { s3 --fail --retry 4 --header Expect: --output /dev/null --upload-file "$2" "$1"; }

# Each upload of a log continues the one before, so the agent fetches only what is new.
# While the program runs that is the log's beginning, and afterwards also its end.
put_log() {
    local size url=$1_url
    size=$(tool wc -c <"$own/$1")
    [[ $2 == last ]] || ((size < live_bytes)) || size=$live_bytes
    [[ $size != "${sent[$1]:-}" ]] || return 0
    if ((size > live_bytes + last_bytes)); then
        tool head -c $live_bytes "$own/$1"
        printf '\n[%d bytes are left out]\n' $((size - live_bytes - last_bytes))
        tool tail -c $last_bytes "$own/$1"
    else
        tool head -c "$size" "$own/$1"
    fi >"$own/log"
    put "${!url}" "$own/log" && sent[$1]=$size
}

# Lambda cannot stop a call, so the agent deletes its input to ask for that.
watch() {
    local began=$SECONDS
    while :; do
        put_log stdout live
        put_log stderr live
        tool sleep $((SECONDS - began < 60 ? 1 : 5))
        if [[ $(s3 --range 0-0 --output /dev/null --write-out '%{http_code}' "$1") == 40[34] ]]; then
            : >"$own/cancelled"
            kill -KILL -- "-$program"
        fi
    done
}

report() { echo "$*" >"$own/exit" && put "$exit_url" "$own/exit"; }

run_call() (
    local -A sent=()
    for attempt in 1 2 3; do
        s3 --fail "$1" | tool tar -x --no-same-owner -C /tmp -f - 2>/dev/null && break
        ((attempt < 3)) || { echo 'its files could not be fetched, or do not fit into /tmp' && exit 1; }
        tool sleep 1
    done
    # shellcheck source=/dev/null
    source "$own/call"
    tool rm "$own/call"
    : >"$own/stdout" 2>"$own/stderr"
    # Each of the three gets a process group, so that it is killed with its children.
    set -m
    (cd "$directory" && exec "${loader[@]}" /.godwit/bin/env -i -- "${variables[@]}" "${arguments[@]}") \
        </dev/null >>"$own/stdout" 2>>"$own/stderr" &
    program=$!
    (tool sleep "$seconds" && : >"$own/late" && kill -KILL -- "-$program") >/dev/null &
    timer=$!
    watch "$1" >/dev/null &
    watcher=$!
    set +m
    wait $program
    code=$?
    kill -KILL -- "-$timer" "-$watcher" "-$program"
    wait
    [[ ! -e $own/cancelled ]] || exit 0
    put_log stdout last
    put_log stderr last
    if [[ $code != 0 && -e $own/late ]]; then
        report timeout
    elif [[ $code != 0 ]]; then
        report code $code
    elif ! tool tar -c --hard-dereference -f "$own/result" -C "$own/root/godwit/output" .; then
        report error 'its result cannot be read, or does not fit into /tmp twice'
    elif put "$result_url" "$own/result"; then
        report code 0
    else
        report error 'its result was not taken by S3; it may have at most 5 GB'
    fi
) 2>/dev/null

empty_tmp() {
    tool chmod -R u+rwx /tmp/* 2>/dev/null
    tool rm -rf /tmp/*
}

if [[ -z ${AWS_LAMBDA_RUNTIME_API:-} ]]; then
    run_call "$GODWIT_INPUT_URL"
    exit
fi

readonly api=http://$AWS_LAMBDA_RUNTIME_API/2018-06-01/runtime/invocation
readonly id_pattern='[Rr]equest-[Ii]d: *([A-Za-z0-9-]+)' url_pattern='"url": *"([^"]+)"'
while event=$(fetch --fail --include --noproxy '*' "$api/next"); do
    [[ $event =~ $id_pattern ]] || exit 1
    id=${BASH_REMATCH[1]} said='the event is not from Godwit'
    # A sandbox serves many calls, and keeps /tmp even when Lambda has killed one.
    empty_tmp
    if [[ $event =~ $url_pattern ]] && said=$(run_call "${BASH_REMATCH[1]}"); then
        answer=(--data '{}' "$api/$id/response")
    else
        answer=(--data "{\"errorMessage\": \"${said:-S3 cannot be reached}\"}" "$api/$id/error")
    fi
    empty_tmp
    fetch --noproxy '*' --output /dev/null "${answer[@]}"
done
