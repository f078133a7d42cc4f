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
        JobKey(
            .program,
            "stop.allProcesses",
            "`true` or `false`",
            "`false`",
            "every process gets the signal and may use the grace, also when the program itself has ended"
        ),
        JobKey(
            .program,
            "stop.atTimeLimit",
            "`true` or `false`",
            "`false`",
            "the time limit sends the signal, and the kill follows after the grace, `5min` at most; the job fails whatever its exit code"
        ),
        JobKey(
            .program,
            "logFile",
            "absolute path",
            "none",
            "the file to which the program sends its own output; a failure names it, with `$GODWIT_TASK_INDEX` filled in"
        ),
    ]
}
