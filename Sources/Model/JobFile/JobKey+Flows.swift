extension JobKey {
    static let flow: [JobKey] = [
        JobKey(
            .flow,
            "array",
            "a number up to 100000, indices, or the keys below",
            "none",
            "runs the job as tasks `NAME[0]`, `NAME[1]`, ...; each finds its index in `GODWIT_TASK_INDEX`"
        ),
        JobKey(.flow, "array.indices", "indices and ranges: `1-100`, `3,7,10-50:10`", "", "which tasks there are"),
        JobKey(.flow, "array.atOnce", "1 to 100000", "as there is room", "the most tasks that run at once"),
        JobKey(
            .flow,
            "schedule",
            "a text as for `when`, or the keys below",
            "none",
            "runs the job in turns `NAME[1]`, `NAME[2]` and so on"
        ),
        JobKey(
            .flow,
            "schedule.when",
            "a cron line, or ISO 8601 `R[count]/[start]/period`",
            "",
            "when the turns are: `\"30 2 * * mon-fri\"`, `R/2027-01-01T02:30/P1D`, `R10//PT5M`"
        ),
        JobKey(
            .flow,
            "schedule.zone",
            "a time zone: `Europe/Berlin`",
            "`UTC`",
            "whose clocks count; a time of day that they skip or show twice has one turn"
        ),
        JobKey(
            .flow,
            "schedule.missed",
            "`skip`, `once` or `all`",
            "`once`",
            "how many of the turns that were missed are made up for"
        ),
        JobKey(
            .flow,
            "schedule.missedAfter",
            "length of time, `1s` to `365d`",
            "`1m`",
            "how late a turn may be before it counts as missed"
        ),
        JobKey(
            .flow,
            "schedule.overlap",
            "`skip`, `wait`, `allow` or `replace`",
            "`skip`",
            "what a turn does when the one before has not ended; `replace` cancels that one"
        ),
        JobKey(
            .flow,
            "after",
            "a list of at most 1000 jobs, each a name or the keys below",
            "none",
            "what must have ended before the job starts"
        ),
        JobKey(
            .flow,
            "after[].job",
            "a name or ID; `\"NAME[17]\"` for a task",
            "",
            "a job, array, task or workflow that exists"
        ),
        JobKey(
            .flow,
            "after[].on",
            "`success`, `failure` or `end`",
            "`success`",
            "how it must end; being cancelled counts as failure"
        ),
        JobKey(
            .flow,
            "ifNever",
            "`cancel` or `wait`",
            "`cancel`",
            "what the job does when one of `after` ended otherwise; `wait` waits for that one to be restarted"
        ),
    ]
}
