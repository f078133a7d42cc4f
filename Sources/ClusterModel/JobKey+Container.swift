extension JobKey {
    static let container: [JobKey] = [
        JobKey(
            .program,
            "hostname",
            "1 to 63 letters, digits, `-`, `_` and `.`",
            "the job's name",
            "what the container calls itself; others do not find it by this name"
        ),
        JobKey(
            .program,
            "attended",
            "`true` or `false`",
            "`false`",
            "set by `godwit run -it IMAGE`: the program starts when that connects, and the job fails after a minute without"
        ),
        JobKey(
            .program,
            "capabilities.add",
            "a list such as `[IPC_LOCK]`",
            "none",
            "Linux capabilities for root in the container, as far as the node's `limits.capabilities` allows them"
        ),
        JobKey(
            .program,
            "capabilities.drop",
            "a list, or `ALL`",
            "none",
            "usual capabilities that it goes without, unless they are added"
        ),
        JobKey(
            .program,
            "stop.signal",
            "a name such as `INT`, or 1 to 64",
            "the image's, or `TERM`",
            "asks the program to end: at a cancellation, a drain, or when the next turn replaces it"
        ),
        JobKey(
            .program,
            "stop.grace",
            "length of time, at most `1h`",
            "`10s`",
            "how long after that it is killed, unless `job cancel --grace` says otherwise; a reservation waits `10s` at most"
        ),
    ]
}
