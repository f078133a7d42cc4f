/* The options of srun(1). JobSteps.swift names the same ones, to report others when a script is submitted. */

#include "step.h"
#include "system.h"

/* A letter, the long name, and `=` if it needs a value. Those that `take` leaves out have no effect in a container. */
static const char known[] =
    "n:ntasks= N:nodes= ntasks-per-node= tasks-per-node= c:cpus-per-task= r:relative= w:nodelist= x:exclude= o:output= e:error= "
    "i:input= D:chdir= mpi= export= open-mode= l:label u:unbuffered overlap O:overcommit s:oversubscribe K:kill-on-bad-exit "
    "exclusive exact v:verbose Q:quiet J:job-name= G:gpus= gres= gpus-per-task= gpus-per-node= mem= mem-per-cpu= cpu-bind= "
    "cpu_bind= gpu-bind= mem-bind= hint= m:distribution= threads-per-core= ntasks-per-core= ntasks-per-socket= p:partition= "
    "A:account= jobid= t:time= W:wait= multi-prog";

static int number(const char *name, const char *value, int least) {
    int result = whole_number(value);
    if (result < least || result > 1 << 20) fail(1, "srun: --", name, " needs a number from ", decimal(least), ", not '", value, "'");
    return result;
}

/* The seconds of [DAYS-]HOURS:MINUTES:SECONDS or its short forms, rounded up to minutes as in Slurm; 0 for no limit. */
static int time_limit(const char *value) {
    enum { MINUTE = 60, HOUR = 3600, DAY = 86400, LONGEST = 1 << 30 };
    if (is(value, "UNLIMITED") || is(value, "unlimited") || is(value, "INFINITE") || is(value, "infinite")) return 0;
    int hasDays = 0, colons = 0;
    for (const char *at = value; *at; at++) hasDays |= *at == '-', colons += *at == ':';
    if (colons > 2) fail(1, "srun: --time needs minutes, HOURS:MINUTES:SECONDS or DAYS-HOURS, not '", value, "'");
    long seconds = hasDays ? (long)DAY * number("time", next_part(&value, '-') ?: "", 0) : 0;
    for (long unit = hasDays || colons == 2 ? HOUR : MINUTE; colons-- >= 0; unit /= 60)
        seconds += unit * number("time", next_part(&value, ':') ?: "", 0);
    return seconds > LONGEST ? 0 : (int)((seconds + MINUTE - 1) / MINUTE * MINUTE);
}

static void take(struct step_options *options, const char *name, const char *value) {
    if (is(name, "ntasks")) options->tasks = number(name, value, 1);
    if (is(name, "nodes")) options->nodes = number(name, next_part(&value, '-') ?: "", 1);
    if (is(name, "ntasks-per-node") || is(name, "tasks-per-node")) options->tasksPerNode = number(name, value, 1);
    if (is(name, "cpus-per-task")) options->cpusPerTask = number(name, value, 1);
    if (is(name, "relative")) options->firstNode = number(name, value, 0);
    if (is(name, "time")) options->timeLimit = time_limit(value);
    if (is(name, "wait")) options->waitLimit = number(name, value, 0);
    if (is(name, "multi-prog")) options->hasPrograms = 1;
    if (is(name, "jobid")) options->job = value;
    if (is(name, "nodelist")) options->nodeList = value;
    if (is(name, "exclude")) options->excluded = value;
    if (is(name, "output")) options->output = value;
    if (is(name, "error")) options->errors = value;
    if (is(name, "input")) options->input = value;
    if (is(name, "chdir")) options->folder = value;
    if (is(name, "mpi")) options->mpi = value;
    if (is(name, "export")) options->exports = value;
    if (is(name, "open-mode")) options->appends = *value == 'a';
    if (is(name, "label")) options->isLabelled = 1;
    if (is(name, "unbuffered")) options->isUnbuffered = 1;
    if (is(name, "overlap") || is(name, "oversubscribe")) options->overlaps = 1;
    if (is(name, "overcommit")) options->overcommits = 1;
    if (is(name, "kill-on-bad-exit")) options->killsOnFailure = !value || !is(value, "0");
}

/* Takes the option at `*word`, and returns the word after it and its value. */
static char **take_option(struct step_options *options, char **word) {
    for (const char *entries = known, *entry; (entry = next_part(&entries, ' '));) {
        char letter = entry[1] == ':' ? *entry : 0;
        int needsValue = entry[length_of(entry) - 1] == '=', isShort = letter && (*word)[1] == letter;
        if (letter) entry += 2;
        const char *name = next_part(&entry, '='), *rest = isShort ? *word + 2 : after(join("--", name), *word);
        if (!rest || (!isShort && *rest && *rest != '=')) continue;
        if (isShort && !needsValue && *rest && whole_number(rest) < 0) {
            /* Several letters in one word, as in -ul. */
            take(options, name, 0);
            *word = join("-", rest);
            return word;
        }
        const char *value = *rest ? rest + !isShort : needsValue ? *++word : 0;
        if (needsValue && !value) fail(1, "srun: --", name, " needs a value");
        take(options, name, value);
        return word + 1;
    }
    fail(1, "srun: ", *word, " is not known here");
}

struct step_options read_step_options(char **arguments) {
    struct step_options options = {0};
    long size = (count_of(arguments) + 1) * sizeof *arguments;
    char **word = memcpy(allocate(size), arguments, size);
    while (*word && **word == '-' && !is("--", *word)) word = take_option(&options, word);
    options.command = word + (*word && is("--", *word));
    if (!*options.command) fail(1, "srun: name the program to run");
    return options;
}
