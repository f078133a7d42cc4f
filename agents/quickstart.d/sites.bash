# The second act of agents/quickstart, which reads this file when the image is packed, and removes all that it starts.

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

# start MACHINE NODE ROLE [AGENT TO JOIN]
start() {
    quietly godwit ca issue --folder "$run/ca" --node "$2" --site "${1%?}" --role "$3" --out "$run/$2.pem"
    cat >"$run/$2.yaml" <<YAML
identity: {bundle: $run/$2.pem}
cluster: {join: [${4:-}]}
folders: {state: $run/$2, runtime: $runtime/$2}
cgroup: {parent: $cgroup/$2}
checkpoints: {tmpfs: $runtime/$2/images}
YAML
    on "$1" setsid --fork godwitd run --config "$run/$2.yaml" >"$state/$2.log" 2>&1
    say "$2 starts${4:+, and is told one address: $4}"
}

headline "Two sites on this machine"
ip netns add "$name-desk"
quietly on desk "$top/integration/sites" up "$name" north:public south:nat
say "north is 10.1.0.0/24, and its gateway can be dialled at 198.19.1.1."
say "south is 10.2.0.0/24, behind NAT: nobody can dial it. No worker reaches anything outside its site."
mkdir "$run/ca"
quietly godwit ca init --cluster quickstart --folder "$run/ca"
quietly godwit ca issue --folder "$run/ca" --user me --role admin --out "$run/me.pem"
start north1 north-gateway gateway
start north3 north-worker worker 10.1.0.1
await 60 "the start of north" '[.nodes[] | select(.state == "alive")] | length == 2' node list

headline "A job with a deadline begins in the north"
one=$(OPENBLAS_NUM_THREADS=1 "$run/root/bin/linpack" --order 1500 --solves 10 | sed -nE 's/^done: .* cpu_seconds=([0-9.]+) .*/\1/p')
cat >"$run/linpack.yaml" <<YAML
name: linpack
image: $run/image:latest
command: [/bin/linpack, --order, "1500", --solves, "$(calculate "15 * 10 / $one" 0)"]
env: {OPENBLAS_NUM_THREADS: "1"}
resources: {cpus: 1, cpuLimit: 0.5}
checkpoint: {recovery: restore}
objective: {cpuTime: 18s, deadline: 90s}
YAML
sed 's/^/    | /' "$run/linpack.yaml"
typed job submit "$run/linpack.yaml"
await 60 "the start of the job" '.job.state == "running"' job show linpack

headline "The south joins"
start south1 south-gateway gateway 198.19.1.1
start south3 south-worker worker 10.2.0.1
await 60 "the joining of south" '[.nodes[] | select(.state == "alive")] | length == 4' node list
await 30 "a way to the south" '.hops | length == 4' site trace north-worker south-worker
typed site list
typed site trace north-worker south-worker

headline "The north is needed for something else: the job moves through both gateways, and computes on"
typed node drain north-worker
on desk godwit job watch linpack --color "$color" || fail "the job did not complete; the agents' logs are in $state"

headline "What happened, and why"
typed job explain linpack --figure "$state/linpack.svg"
on desk godwit job explain linpack --color never >"$state/story.txt"
on desk godwit job show linpack --output json >"$run/show.json"
moved=$(on desk godwit job explain linpack --output json | jq -r '[.decisions[] | select(.kind == "migrated")][0].sentence // empty')

headline "In short"
[[ -n $moved && $(jq -r '.job | "\(.state) \(.node)"' "$run/show.json") == 'completed south-worker' ]] ||
    fail "the job did not move to the south and complete there; its story is $state/story.txt"
say "$moved"
early=$(jq '.job.deadlineUnixSeconds - .job.endedUnixSeconds | floor' "$run/show.json")
((early >= 0)) || fail "the deadline was not met. If other work used the CPUs meanwhile, run it again without."
say "${bold}Deadline met, $early s early, in another site than the job began in.${plain}"
say "Figure: $state/linpack.svg    Story: $state/story.txt    Agents' logs: $state"
