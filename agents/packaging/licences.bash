# Finds the licences of code that is linked statically into Debian's programs. Who reads this has set `work` and defined `fail`.

# built_using: turns the fields Built-Using and Static-Built-Using on standard input into lines `SOURCE VERSION`.
built_using() { grep -oE '[^ ]+ \(= [^)]+' | sed 's/ (=//'; }

# linked_licence SOURCE FILE [APT-OPTION ...]: writes the copyright file of such a source package.
# The archive has that file only inside the source's binary packages, so the smallest ones are tried.
linked_licence() {
    local name
    [[ -s $work/available ]] || apt-cache "${@:3}" dumpavail | grep -E '^(Package:|Source:|Size:|$)' >"$work/available"
    while read -r _ name; do
        rm -rf "$work/linked"
        mkdir "$work/linked"
        (cd "$work/linked" && apt-get -qq "${@:3}" download "$name" >"$work/log" 2>&1 && dpkg -x ./*.deb tree) || continue
        if cp "$work/linked/tree/usr/share/doc/$name/copyright" "$2" 2>/dev/null; then return 0; fi
    done < <(awk -v want="$1" '$1 == "Package:" { name = source = $2 } $1 == "Source:" { source = $2 } $1 == "Size:" { size = $2 }
        !NF && source == want { print size, name }' "$work/available" | sort -n)
    fail "found no copyright file for $1, which is linked into a program; is Debian's archive reachable, and has apt-get update run?"
}
