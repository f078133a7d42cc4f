# The second act of agents/quickstart, which reads this file when the image is packed, and removes all that it starts.

# shellcheck source=agents/quickstart.d/namespaces.bash
source "$agents/quickstart.d/namespaces.bash"

headline "Two sites on this machine"
make_sites north:public south:nat
say "north is 10.1.0.0/24, and its gateway can be dialled at 198.19.1.1."
say "south is 10.2.0.0/24, behind NAT: nobody can dial it. No worker reaches anything outside its site."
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
