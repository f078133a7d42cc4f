#include "step.h"

#include <linux/prctl.h>

#include "system.h"
#include "task.h"

#define PROCESS_NAME "godwit-srun"

/* Tells the ranks of mpirun how many tasks each member has. */
#define LAYOUT_VARIABLE "GODWIT_STEP_TASKS"
/* Gives them the content of the file of --multi-prog. */
#define PROGRAMS_VARIABLE "GODWIT_STEP_PROGRAMS"

static char **with_all(char **environment, const char *names, const char *value) {
    for (const char *name; (name = next_part(&names, ' '));) environment = with_variable(environment, name, value);
    return environment;
}

static const char *listed(const char *items, const char *item) { return join(items, *items ? "," : "", item); }

/* Adapts the thread counts to the size of a task, as far as they still have the default of ThreadCounts.swift. */
static char **with_thread_counts(char **environment, const struct step *step, const struct step_options *options) {
    const char *before = variable(environment, "GODWIT_THREADS");
    int cpus = whole_number(variable(environment, "SLURM_CPUS_ON_NODE"));
    if (!before || cpus < 1) return environment;
    const char *layout = variable(environment, "SLURM_TASKS_PER_NODE") ?: "";
    int requested = whole_number(variable(environment, "SLURM_CPUS_PER_TASK"));
    if (requested < 1) requested = cpus / (read_number(&layout, 10) ?: 1);
    int share = cpus / ((step->tasks + step->nodes - 1) / step->nodes);
    const char *count = decimal(options->cpusPerTask ?: (requested < share ? requested : share) ?: 1);
    for (const char *names = variable(environment, "GODWIT_THREAD_VARIABLES"), *name; (name = next_part(&names, ' '));)
        if (is(before, variable(environment, name) ?: "")) environment = with_variable(environment, name, count);
    return with_variable(environment, "GODWIT_THREADS", count);
}

static char **step_environment(char **environment, const struct step *step, const struct step_options *options) {
    const char *names = "", *counts = "", *layout = "";
    for (int member = 0; member < gang.count; member++) {
        layout = listed(layout, decimal(step->tasksOn[member]));
        if (step->tasksOn[member]) names = listed(names, gang.members[member].name), counts = listed(counts, decimal(step->tasksOn[member]));
    }
    environment = with_thread_counts(environment, step, options);
    if (options->programs) environment = with_variable(environment, PROGRAMS_VARIABLE, options->programs);
    for (const char *exports = options->exports, *entry; (entry = next_part(&exports, ','));) {
        const char *value = entry, *name = next_part(&value, '=');
        if (name && !is(name, entry)) environment = with_variable(environment, name, value);
    }
    if (options->cpusPerTask) environment = with_variable(environment, "SLURM_CPUS_PER_TASK", decimal(options->cpusPerTask));
    environment = with_all(environment, "SLURM_NTASKS SLURM_NPROCS SLURM_STEP_NUM_TASKS", decimal(step->tasks));
    environment = with_all(environment, "SLURM_NNODES SLURM_STEP_NUM_NODES", decimal(step->nodes));
    /* With SLURM_STEP_ID, Open MPI 4 demands Slurm's PMI even for a single rank. */
    environment = with_all(environment, find_program("orted", environment, "") ? "SLURM_STEPID" : "SLURM_STEP_ID SLURM_STEPID", decimal(step->number));
    environment = with_all(environment, "SLURM_TASKS_PER_NODE SLURM_STEP_TASKS_PER_NODE", counts);
    environment = with_all(environment, "SLURM_LAUNCH_NODE_IPADDR SLURM_SRUN_COMM_HOST", gang.members[gang.own].address);
    environment = with_variable(environment, "SLURM_STEP_NODELIST", names);
    return with_variable(environment, LAYOUT_VARIABLE, layout);
}

static const char *padded(const char *text, const char *padding, long width) {
    while (length_of(text) < width) text = join(padding, text);
    return text;
}

/* What a letter stands for in the name of a file, as in srun(1); 0 for an unknown one. */
static const char *pattern_value(char letter, char **environment) {
    const char *job = variable(environment, "SLURM_JOB_ID") ?: "";
    switch (letter) {
    case '%': return "%";
    case 'A': return variable(environment, "SLURM_ARRAY_JOB_ID") ?: job;
    case 'a': return variable(environment, "SLURM_ARRAY_TASK_ID") ?: "4294967294";
    case 'J': return join(job, ".", variable(environment, "SLURM_STEPID"));
    case 'j': return job;
    case 'N': return variable(environment, "SLURMD_NODENAME");
    case 'n': return variable(environment, "SLURM_NODEID");
    case 's': return variable(environment, "SLURM_STEPID");
    case 't': return variable(environment, "SLURM_PROCID");
    case 'u': return variable(environment, "SLURM_JOB_USER");
    case 'x': return variable(environment, "SLURM_JOB_NAME");
    default: return 0;
    }
}

static int open_file(const char *path, int flags) {
    int file = (int)call(openat, AT_FDCWD, is("none", path) ? "/dev/null" : path, flags | O_CLOEXEC, 0666);
    if (file < 0) fail(1, "srun: cannot open ", path, ": ", error_text(file));
    return file;
}

static int open_output(const char *pattern, char **environment, int appends) {
    const char *path = "";
    for (const char *text; (text = next_part(&pattern, '%'));) {
        path = join(path, text);
        if (pattern[-1] != '%') break;
        const char *letter = pattern;
        int width = 0;
        while (*letter >= '0' && *letter <= '9' && width < 10) width = width * 10 + *letter++ - '0';
        const char *value = pattern_value(*letter, environment);
        if (value) pattern = letter + 1;
        path = join(path, !value ? "%" : whole_number(value) < 0 ? value : padded(value, "0", width));
    }
    return open_file(path, O_WRONLY | O_CREAT | O_APPEND | (appends ? 0 : O_TRUNC));
}

static struct task make_task(int rank, const struct step *step, const struct step_options *options, char **environment) {
    int member = 0, node = 0, local = rank;
    for (; local >= step->tasksOn[member]; member++) local -= step->tasksOn[member], node += step->tasksOn[member] > 0;
    char *neighbours = allocate(12l * step->tasksOn[member]), *next = neighbours;
    for (int at = 0; at < step->tasksOn[member]; at++) next = append_number(append(next, at ? "," : ""), rank - local + at, 10);
    environment = with_variable(environment, "SLURM_GTIDS", neighbours);
    environment = with_variable(environment, "SLURM_PROCID", decimal(rank));
    environment = with_variable(environment, "SLURM_LOCALID", decimal(local));
    environment = with_variable(environment, "SLURM_NODEID", decimal(node));
    environment = with_variable(environment, "SLURMD_NODENAME", gang.members[member].name);
    int reader = whole_number(options->input);
    struct task task = {member, command_of(rank, step->tasks, options), environment, "", 1, 2, reader < 0 || reader == rank, 0};
    if (step->tasks > 1) task.environment = without_lone_ranks(environment);
    if (options->isLabelled) task.label = join(padded(decimal(rank), " ", length_of(decimal(step->tasks - 1))), ": ");
    if (options->output) task.errors = task.output = open_output(options->output, environment, options->appends);
    if (options->errors) task.errors = open_output(options->errors, environment, options->appends);
    return task;
}

static _Noreturn void become(const struct task *task) {
    call(dup3, task->output, 1), call(dup3, task->errors, 2);
    fail_to_execute(task->arguments[0], search(task->arguments, task->environment));
}

/* Each task takes a socket and up to two files. */
static void allow_files(int tasks) {
    enum { RLIMIT_NOFILE = 7 };
    unsigned long limit[2], wanted = 3ul * tasks + 64;
    call(prlimit64, 0, RLIMIT_NOFILE, 0, limit);
    if (limit[0] < wanted) limit[0] = wanted < limit[1] ? wanted : limit[1];
    call(prlimit64, 0, RLIMIT_NOFILE, limit, 0);
}

static int run_mpirun(const char *mpirun, const struct step *step, char **arguments, char **environment) {
    const char *start[] = {mpirun, "-np", decimal(step->tasks), "/.godwit-init", "--srun-rank"};
    const char *stem = join(arguments[0], ".", decimal(step->number));
    long size = count_of(arguments) * sizeof *arguments;
    char *words = memcpy(allocate(sizeof start + size), start, sizeof start);
    memcpy(words + sizeof start, arguments + 1, size);
    struct task task = {gang.own, (char **)words, with_host_files(environment, step, stem), "", 1, 2, 1, 0};
    int code = run_tasks(&task, 1, SUPERVISED);
    remove_host_files(stem);
    return code;
}

void run_step(char **arguments, char **environment) {
    block_signals(signal_bit(SIGNAL_TASKS));
    call(prctl, PR_SET_NAME, PROCESS_NAME);
    read_gang(environment);
    struct step_options options = read_step_options(arguments + 1);
    if (options.job && !is(options.job, variable(environment, "SLURM_JOB_ID") ?: ""))
        fail(1, "srun: inside a job, --jobid must name that job; enter another one with 'godwit job exec'");
    if (options.hasPrograms) options.programs = read_programs(options.command[0]);
    task_limits = (struct task_limits){options.timeLimit, options.waitLimit};
    struct step step = place_step(&options, join(arguments[0], ".steps"), environment);
    long error = options.folder ? call(chdir, options.folder) : 0;
    if (error) fail(1, "srun: cannot enter ", options.folder, ": ", error_text(error));
    if (options.input && whole_number(options.input) < 0 && !is("all", options.input)) call(dup3, open_file(options.input, O_RDONLY), 0);
    environment = step_environment(environment, &step, &options);
    const char *mpirun = step.tasks > 1 ? find_mpirun(&options, command_of(0, step.tasks, &options), environment) : 0;
    allow_files(step.tasks);
    /* This also empties the files to which the ranks of mpirun append. */
    struct task *tasks = allocate(step.tasks * sizeof *tasks);
    for (int rank = 0; rank < step.tasks; rank++) tasks[rank] = make_task(rank, &step, &options, environment);
    if (mpirun) quit(run_mpirun(mpirun, &step, arguments, environment));

    int code = run_tasks(tasks, step.tasks, SUPERVISED | (options.isUnbuffered ? 0 : BY_LINES) | (options.killsOnFailure ? ALL_OR_NONE : 0));
    for (int rank = 0; rank < step.tasks; rank++) {
        int status = tasks[rank].status, signal = status & 0x7f;
        if (status == 0) continue;
        say(join("srun: error: ", gang.members[tasks[rank].member].name, ": task ", decimal(rank),
                 signal ? ": Killed by signal " : ": Exited with exit code ", decimal(signal ?: status >> 8), "\n"));
    }
    quit(code);
}

void run_rank(char **arguments, char **environment) {
    read_gang(environment);
    struct step_options options = read_step_options(arguments);
    struct step step = {0};
    const char *layout = variable(environment, LAYOUT_VARIABLE) ?: "";
    for (int member = 0; member < gang.count; member++) step.tasks += step.tasksOn[member] = (int)read_number(&layout, 10);
    int rank = mpi_rank(environment);
    if (rank < 0 || rank >= step.tasks) fail(1, "srun: this mpirun is neither Open MPI's nor MPICH's; call it yourself instead of srun");
    options.appends = 1;
    if (options.hasPrograms) options.programs = variable(environment, PROGRAMS_VARIABLE);
    struct task task = make_task(rank, &step, &options, environment);
    if (!options.isLabelled) become(&task);
    task.member = gang.own;
    quit(run_tasks(&task, 1, SUPERVISED | BY_LINES));
}

/* The processes beside local tasks have the same name, and ignore the signal. */
static void signal_step(const char *process, int signal) {
    enum { SI_QUEUE = -1 };
    char path[48], name[20] = "";
    append(append(append(path, "/proc/"), process), "/comm");
    long file = call(openat, AT_FDCWD, path, O_RDONLY);
    call(read, file, name, sizeof name - 1), call(close, file);
    int information[32] = {SIGNAL_TASKS, 0, SI_QUEUE, [6] = signal};
    /* Under Apptainer, `job exec` sees the processes of other jobs too. */
    unsigned long own[18], other[18];
    append(append(append(path, "/proc/"), process), "/exe");
    if (!is(PROCESS_NAME "\n", name) || call(newfstatat, AT_FDCWD, path, other) || call(newfstatat, AT_FDCWD, "/proc/self/exe", own)) return;
    if (own[0] == other[0] && own[1] == other[1]) call(rt_sigqueueinfo, whole_number(process), SIGNAL_TASKS, information);
}

void signal_steps(int signal) { each_process(signal_step, signal); }
