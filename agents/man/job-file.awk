# Writes the body of godwit-job(5) from the output of `godwit help job-file`.

function roff(text) {
    gsub(/\\/, "&e", text)
    gsub(/-/, "\\-", text)
    return "\\&" text
}

function end_list() {
    if (in_list) print ".El"
    in_list = 0
}

function item(term, text) {
    if (!in_list) print ".Bl -tag -width Ds"
    in_list = 1
    print ".It Cm \"" roff(term) "\"\n" roff(text)
}

/^[A-Z][A-Z ,]+$/ {
    end_list()
    section = $0
    print ".Sh " section
    next
}
!section {
    print (/^$/ ? ".Pp" : /^ / ? ".nf\n" roff($0) "\n.fi" : roff($0))
    next
}
section == "VALUE FORMATS" && match($0, /^  [A-Za-z ]+: /) || match($0, /^  [^ ]+  /) {
    item(substr($0, 3, RLENGTH - 4), substr($0, RLENGTH + 1))
    in_effect = 0
    next
}
/^      [^ ]/ && !in_effect {
    print ".br"
    in_effect = 1
}
NF {
    sub(/^ +/, "")
    print roff($0)
}
END { end_list() }
