# The act `service` of agents/quickstart, which reads this file after the build, and removes all that it starts.

# shellcheck source=agents/quickstart.d/namespaces.bash
source "$agents/quickstart.d/namespaces.bash"

headline "One node with an ingress, in a network of its own"
mkdir "$run/web"
quietly cc -O1 -static -pthread -o "$run/web/web" "$top/integration/fixtures/workloads/web.c"
make_sites north:public
start north3 node1 worker '' 'ingress: {http: 80}'
await 60 "the start of the node" '[.nodes[] | select(.state == "alive")] | length == 1' node list
typed network enable

# describe VERSION INSTANCES
describe() {
    cat >"$run/shop.yaml" <<YAML
service: shop
image: {rootfs: $run/web}
command: [/web, serve]
env: {VERSION: "$1", START_MS: "2000"}
port: 8080
instances: $2
health: {http: /healthz}
route: {host: shop.example.org}
sleep: {after: 3s}
YAML
}
# ask CURL-ARGUMENT ...
ask() { on desk curl --silent --noproxy '*' --max-time 30 --header 'Host: shop.example.org' "$@"; }

headline "A web server that needs 2 s to start, and drops its requests when it is signalled"
describe 1 3
sed 's/^/    | /' "$run/shop.yaml"
typed service apply "$run/shop.yaml" --wait
say "$(ask --fail --retry 5 --retry-all-errors http://10.1.0.3/)"

headline "An update under load"
# Each request takes 0.3 s, so some are always open. They are POSTs, which a proxy must not repeat.
send_requests() {
    until [[ -e $run/updated ]]; do
        ask --parallel --no-progress-meter --request POST --write-out '%{stderr}%{http_code}\n' 'http://10.1.0.3/slow/300?[1-10]' || true
    done
}
send_requests >"$run/answers" 2>"$run/codes" 9>&- &
director=$!
describe 2 3
typed service apply "$run/shop.yaml" --wait
touch "$run/updated"
wait "$director"
director=
sent=$(grep -cE '^[0-9]{3}$' "$run/codes" || true)
lost=$((sent - $(grep -cx 200 "$run/codes" || true)))
say "$(jq -rs 'group_by(.version) | map("version \(.[0].version) answered \(length) requests") | join(", ")' "$run/answers" 2>&1)"

headline "Without requests it goes to sleep: a checkpoint, and no memory in use"
typed service scale shop 0-1
await 60 "the sleep" '[.service.instances[].state] == ["asleep"]' service show shop
typed service show shop

headline "The next request waits in the proxy while the instance is restored"
took=$(ask --fail --output "$run/woken" --write-out '%{time_total}' http://10.1.0.3/) || fail "the service did not wake; the agent's log is in $state"
say "$(<"$run/woken")"
typed service explain shop
on desk godwit service explain shop --color never >"$state/story.txt"
quietly on desk godwit service remove shop --wait
quietly on desk godwit network disable

headline "In short"
say "${bold}The update lost $lost of $sent requests.${plain}"
((sent > 0 && lost == 0)) || fail "the update lost requests; the history is $state/story.txt"
grep -qF "$(jq -r .token "$run/woken")" "$run/answers" || fail "the instance started cold; the history is $state/story.txt"
say "${bold}Woken with its memory, it answered after $(calculate "$took") s.${plain} A cold start takes more than 2 s."
say "History: $state/story.txt    Agent's log: $state/node1.log"
