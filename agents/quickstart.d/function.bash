# The act `function` of agents/quickstart, which reads this file after the build, and removes all that it starts.

# shellcheck source=agents/quickstart.d/namespaces.bash
source "$agents/quickstart.d/namespaces.bash"

headline "One node, in a network of its own"
mkdir "$run/shell" "$run/inbox" "$run/results"
# The smallest image: links to this machine's own programs.
for link in bin lib lib64; do ln -s "usr/$link" "$run/shell/$link"; done
make_sites north:public
start north3 node1 worker
await 60 "the start of the node" '[.nodes[] | select(.state == "alive")] | length == 1' node list

# describe PROGRAM
describe() {
    cat >"$run/count.yaml" <<YAML
function: count
image: {rootfs: $run/shell}
mounts: [{source: /usr, target: /usr, readOnly: true}]
command: [/bin/sh, -c, '$1 <"\$INPUT_FILE_PATH" >"\$TMP_OUTPUT_DIR/words"']
trigger: {folder: $run/inbox, suffix: .md}
output: {to: $run/results}
resources: {cpus: 0.25}
retries: {limit: 0}
YAML
}

headline "A function that counts the words of each file in a folder"
describe 'wc --words'
sed 's/^/    | /' "$run/count.yaml"
typed function apply "$run/count.yaml"

headline "Files arrive, and a container runs for each"
pages=("$agents"/docs/using/*.md)
say "cp agents/docs/using/*.md $run/inbox"
cp "${pages[@]}" "$run/inbox"
await 120 "the calls" ".function.counts.completed == \"${#pages[@]}\"" function show count
typed function show count
say "" "$run/results/functions.md/words: $(<"$run/results/functions.md/words")"

headline "A mistake in the function: the call fails, is listed, and runs again after the correction"
describe 'wc --wrods'
typed function apply "$run/count.yaml"
cp "$top/README.md" "$run/inbox"
await 60 "the failure" '.function.counts.failed == 1' function show count
typed function logs count --failed
describe 'wc --words'
typed function apply "$run/count.yaml"
typed function retry count
await 60 "the retry" ".function.counts.completed == \"$((${#pages[@]} + 1))\"" function show count

headline "A direct call uploads a file and returns the result"
typed function call count "$top/LICENSE"
on desk godwit function explain count --color never >"$state/story.txt"
quietly on desk godwit function remove count

headline "In short"
# The count depends on the locale, and the containers have none.
for file in "$run"/inbox/*; do
    [[ $(<"$run/results/${file##*/}/words") == "$(LC_ALL=C wc --words <"$file")" ]] || fail "the result of ${file##*/} is wrong"
done
say "${bold}Each of $((${#pages[@]} + 1)) files has its result.${plain}"
say "History: $state/story.txt    Agent's log: $state/node1.log"
