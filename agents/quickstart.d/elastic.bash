# The third act of agents/quickstart, which reads this file when the image is packed, and removes all that it starts.

# The first node has a network of its own, in which the provider makes its bridge.
on() { nsenter "--net=/run/netns/$name-desk" "$@" 9>&-; }
export GODWIT_AGENT=198.19.254.1 GODWIT_IDENTITY=$run/me.pem
typed() { printf '\n    %s$ godwit %s%s\n' "$bold" "$*" "$plain"; on godwit "$@" --color "$piped_color" 2>&1 | sed 's/^/    /'; }

headline "One node, which can start others"
ip netns add "$name-desk"
on ip link set lo up
on ip address add 198.19.254.1/32 dev lo
mkdir "$run/ca" "$run/providers"
quietly godwit ca init --cluster quickstart --folder "$run/ca"
quietly godwit ca issue --folder "$run/ca" --node first --site here --out "$run/first.pem"
quietly godwit ca issue --folder "$run/ca" --user me --role admin --out "$run/me.pem"
quietly godwit ca intermediate --folder "$run/ca" --out "$run/issuer"
printf 'kind: local\nfolder: %s\n' "$run/machines" >"$run/providers/local.yaml"
cat >"$run/first.yaml" <<YAML
identity: {bundle: $run/first.pem, issuer: $run/issuer}
cluster: {advertise: 198.19.254.1}
machines: {providers: $run/providers}
qos: {capacity: 1}
folders: {state: $run/first, runtime: $runtime/first}
cgroup: {parent: $cgroup/first}
checkpoints: {tmpfs: $runtime/first/images}
YAML
on setsid --fork godwitd run --config "$run/first.yaml" >"$state/agent.log" 2>&1
waited=0
until on godwit status --timeout 2s >"$run/output" 2>&1; do
    ((++waited < 300)) || { cat "$run/output" >&2; fail "the agent does not answer; its log is $state/agent.log"; }
    sleep 0.1
done
say "Its provider 'local' starts agents in network namespaces; here they take 3 s to boot, and have a made-up price."
typed scale set burst --provider local --option bootDelay=3s --cpus 1 --memory 1GiB --maximum 4 --boot 4s --idle 4s --price 36 --currency EUR

headline "A burst: 30 containers of 5 s, which would take one node 150 s"
cat >"$run/burst.yaml" <<YAML
name: burst
image: $run/image:latest
command: [/bin/sleep, "5"]
resources: {cpus: 1}
array: {indices: 1-30}
YAML
sed 's/^/    | /' "$run/burst.yaml"
typed job submit "$run/burst.yaml"

printf '\n    %5s  %-7s  %s\n' time nodes 'tasks that are not done (# works, ~ comes or goes)'
began=$SECONDS most=1 shown=
while :; do
    read -r working changing < <(on godwit scale status --output json |
        jq -r '[.machines[]?.power] | "\(map(select(. == "on")) | length + 1) \(map(select(. != "on")) | length)"')
    left=$(on godwit job show burst --output json | jq '.job.counts.left // 0')
    printf '%s %s %s %s\n' $((SECONDS - began)) "$working" "$changing" "$left" >>"$run/samples"
    [[ $shown == "$working $changing $left" ]] ||
        printf '    %3d s  %-7s  %s\n' $((SECONDS - began)) "$(printf '%*s' "$working" '' | tr ' ' '#')$(printf '%*s' "$changing" '' | tr ' ' '~')" \
            "$(printf '%*s' "$left" '' | tr ' ' '.') $left"
    shown="$working $changing $left"
    ((working <= most)) || most=$working
    ((left > 0)) || done_after=${done_after:-$((SECONDS - began))}
    [[ $shown != '1 0 0' ]] || break
    ((SECONDS - began < 300)) || { typed scale status; fail "the machines have not come and gone within 300 s; the agent's log is $state/agent.log"; }
    sleep 1
done

headline "What happened, and why"
typed scale explain
on godwit scale explain --color never >"$state/story.txt"
awk -f "$agents/quickstart.d/elastic.awk" "$run/samples" >"$state/elastic.svg"

headline "In short"
[[ $(on godwit job show burst --output json | jq -r .job.state) == completed ]] || fail "the burst did not complete"
((most == 5)) || fail "the cluster grew to $most nodes only; its story is $state/story.txt"
! compgen -G "$run/machines/*/machine.json" >/dev/null || fail "a machine is left in $run/machines"
cost=$(on godwit scale status --output json | jq '.classes[0].spentThisMonth * 100 | round / 100')
say "${bold}One node grew to five and shrank to one; the burst took $done_after s instead of 150, for $cost EUR.${plain}"
say "Figure: $state/elastic.svg    Story: $state/story.txt    Agent's log: $state/agent.log"
