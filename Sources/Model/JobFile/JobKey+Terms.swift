extension JobKey {
    static let terms: [JobKey] = [
        JobKey(.terms, "account", "a name", "the user's", "whose share and quotas the job uses"),
        JobKey(.terms, "queue", "a name", "the default queue, if any", "it runs on the nodes of that queue"),
        JobKey(.terms, "reservation", "a name", "none", "it runs in the room that is reserved"),
        JobKey(
            .terms,
            "priority",
            "-1000 to 1000",
            "0",
            "higher ones start first; above 0 as far as the account allows"
        ),
        JobKey(
            .terms,
            "longestRun",
            "length of time, or the keys below",
            "the most that account and queue allow",
            "the job is killed and fails when it has run so long; waiting and pauses do not count"
        ),
        JobKey(.terms, "longestRun.time", "length of time, `1s` to 10 years", "", "the same"),
        JobKey(
            .terms,
            "longestRun.signal",
            "`TERM`, `USR1`, `USR2`, `INT`, `HUP`, `QUIT`, `ALRM`, `URG` or `XCPU`",
            "none; `TERM` with a grace",
            "tells the program that its time is nearly over"
        ),
        JobKey(
            .terms,
            "longestRun.grace",
            "length of time, at most `1d`",
            "`30s`, or half the time",
            "how long before the end the signal is sent"
        ),
    ]
}
