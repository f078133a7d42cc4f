# What the acts `sites`, `service` and `function` share: agents on machines that are made of network namespaces.

on() { nsenter "--net=/run/netns/$name-$1" "${@:2}" 9>&-; }
# The user sits in the north.
export GODWIT_AGENT=10.1.0.3 GODWIT_IDENTITY=$run/me.pem
typed() { printf '\n    %s$ godwit %s%s\n' "$bold" "$*" "$plain"; on desk godwit "$@" --color "$piped_color" 2>&1 | sed 's/^/    /'; }

# await SECONDS WHAT CONDITION WORDS ...: until the JSON that `godwit WORDS` prints meets a condition of jq.
await() {
    local end=$((SECONDS + $1))
    until [[ $(on desk godwit "${@:4}" --output json 2>"$run/output" | jq "$3") == true ]]; do
        ((SECONDS < end)) || { cat "$run/output" >&2; fail "$2 did not happen within $1 s; the agents' logs are in $state"; }
        sleep 0.3
    done
}

# start MACHINE NODE ROLE [AGENT TO JOIN] [LINE OF CONFIGURATION]
start() {
    quietly godwit ca issue --folder "$run/ca" --node "$2" --site "${1%?}" --role "$3" --out "$run/$2.pem"
    cat >"$run/$2.yaml" <<YAML
identity: {bundle: $run/$2.pem}
cluster: {join: [${4:-}]}
folders: {state: $run/$2, runtime: $runtime/$2}
cgroup: {parent: $cgroup/$2}
checkpoints: {tmpfs: $runtime/$2/images}
${5:-}
YAML
    on "$1" setsid --fork godwitd run --config "$run/$2.yaml" >"$state/$2.log" 2>&1
    say "$2 starts${4:+, and is told one address: $4}"
}

# make_sites SITE:KIND ...: the machines, the user's desk, and the certificates of the CA and the user.
make_sites() {
    ip netns add "$name-desk"
    quietly on desk "$top/integration/harness/sites" up "$name" "$@"
    mkdir "$run/ca"
    quietly godwit ca init --cluster quickstart --folder "$run/ca"
    quietly godwit ca issue --folder "$run/ca" --user me --role admin --out "$run/me.pem"
}
