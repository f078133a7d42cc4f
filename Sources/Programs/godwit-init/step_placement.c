/* Shares a job's CPUs among its steps.

   Each CPU of each member is one byte of a file, which a step locks. The kernel frees the locks however the step ends, and checkpoints
   keep them. The file's size counts the steps. */

#include "step.h"
#include "system.h"

struct demand {
    int cpusPerNode, cpusPerTask, sharesCPUs;
    char isAllowed[MEMBER_LIMIT], isNamed[MEMBER_LIMIT];
};

static int from_job(char **environment, const char *name) {
    int number = whole_number(variable(environment, name));
    return number > 0 && number <= 1 << 20 ? number : 0;
}

static int divided_up(int number, int divisor) { return (number + divisor - 1) / divisor; }

static void mark(char *marks, const char *hosts, char value) {
    for (const char *host; (host = next_part(&hosts, ','));) {
        int member = find_member(host);
        if (member >= 0) marks[member] = value;
        else if (value) fail(1, "srun: '", host, "' is no node of this job; take the names from $SLURM_JOB_NODELIST");
    }
}

/* Fills in the numbers of nodes and tasks that the options leave open. */
static struct demand size_step(struct step *step, const struct step_options *options, char **environment) {
    struct demand demand = {.cpusPerNode = from_job(environment, "SLURM_CPUS_ON_NODE") ?: 1};
    for (int member = options->firstNode; member < gang.count; member++) demand.isAllowed[member] = 1;
    mark(demand.isAllowed, options->excluded, 0), mark(demand.isNamed, options->nodeList, 1);
    int allowed = 0, named = 0;
    for (int member = 0; member < gang.count; member++)
        named += demand.isNamed[member], allowed += demand.isAllowed[member] |= demand.isNamed[member];

    int nodes = options->nodes ?: named ?: allowed, perNode = options->tasksPerNode;
    if (nodes > allowed || nodes == 0)
        fail(1, "srun: the step needs ", decimal(nodes ?: 1), " nodes, and the job has ", decimal(allowed), " for it; raise #SBATCH --nodes");
    if (!perNode && !options->tasks && nodes < gang.count) perNode = from_job(environment, "SLURM_NTASKS_PER_NODE");
    step->tasks = options->tasks ?: perNode * nodes ?: from_job(environment, "SLURM_NTASKS") ?: nodes;
    if (perNode && !options->nodes && divided_up(step->tasks, perNode) < nodes) nodes = divided_up(step->tasks, perNode);
    step->nodes = nodes < step->tasks ? nodes : step->tasks;
    if (named >= step->nodes)
        for (int member = 0; member < gang.count; member++) demand.isAllowed[member] = demand.isNamed[member];
    if (named > step->nodes) mark(demand.isNamed, options->nodeList, 0);

    long most = divided_up(step->tasks, step->nodes), inherited = from_job(environment, "SLURM_CPUS_PER_TASK");
    demand.cpusPerTask = options->cpusPerTask ?: inherited && most * inherited <= demand.cpusPerNode ? inherited : 1;
    if (step->tasks == 1 && demand.cpusPerTask > demand.cpusPerNode) demand.cpusPerTask = demand.cpusPerNode;
    if (most * demand.cpusPerTask > demand.cpusPerNode && !options->overcommits)
        fail(1, "srun: the step needs ", decimal(most * demand.cpusPerTask), " CPUs on a node, and the job has ",
             decimal(demand.cpusPerNode), "; raise #SBATCH --ntasks, or add --overcommit");
    /* A step within a step would wait for its own caller. */
    demand.sharesCPUs = options->overlaps || options->overcommits || variable(environment, "SLURM_STEPID");
    /* The steps of a job with one task have always run at once, and scripts may rely on it. */
    demand.sharesCPUs |= gang.count == 1 && from_job(environment, "SLURM_NTASKS") <= 1;
    return demand;
}

/* A length of 0 reaches to the end. */
static long lock(int file, int command, short type, long start, long length) {
    struct flock range = {.l_type = type, .l_start = start, .l_len = length};
    long error;
    while ((error = call(fcntl, file, command, &range)) == -EINTR) {}
    if (error && error != -EAGAIN && error != -EACCES) fail(1, "srun: cannot lock a file in $TMPDIR: ", error_text(error));
    return error;
}

static int take_cpus(int file, int member, int tasks, const struct demand *demand) {
    if (demand->sharesCPUs) return 1;
    long first = 1 + (long)member * demand->cpusPerNode, wanted = tasks * demand->cpusPerTask;
    for (int cpu = 0; cpu < demand->cpusPerNode && wanted > 0; cpu++) wanted -= lock(file, F_SETLK, F_WRLCK, first + cpu, 1) == 0;
    if (wanted > 0) lock(file, F_SETLK, F_UNLCK, first, demand->cpusPerNode);
    return wanted == 0;
}

/* Spreads the tasks evenly over the named members, and then over the first that have room. */
static int take_nodes(int file, struct step *step, const struct demand *demand) {
    int taken = 0;
    for (int isNamed = 1; isNamed >= 0; isNamed--) {
        for (int member = 0; member < gang.count; member++) {
            if (demand->isNamed[member] != isNamed) continue;
            int tasks = step->tasks / step->nodes + (taken < step->tasks % step->nodes);
            int isTaken = taken < step->nodes && demand->isAllowed[member] && take_cpus(file, member, tasks, demand);
            if (isNamed && !isTaken) return 0;
            step->tasksOn[member] = isTaken ? tasks : 0, taken += isTaken;
        }
    }
    return taken == step->nodes;
}

struct step place_step(const struct step_options *options, const char *lockFile, char **environment) {
    struct step step = {0};
    struct demand demand = size_step(&step, options, environment);
    int file = (int)call(openat, AT_FDCWD, lockFile, O_WRONLY | O_CREAT | O_APPEND | O_CLOEXEC, 0600);
    if (file < 0) fail(1, "srun: cannot open ", lockFile, ": ", error_text(file));
    /* Byte 0 queues the waiting steps, so that only one of them polls. It lets the next one try after a second. */
    for (int isPlaced = demand.sharesCPUs && take_nodes(file, &step, &demand), round = 0; !isPlaced; round++) {
        if (round == 10) say("srun: waiting for CPUs that other steps of this job hold; --overlap would share them\n");
        if (round > 0) await(0, 0, 20);
        lock(file, F_SETLKW, F_WRLCK, 0, 1);
        for (int tries = 0; tries < 20 && !(isPlaced = take_nodes(file, &step, &demand)); tries++)
            lock(file, F_SETLK, F_UNLCK, 1, 0), await(0, 0, 50);
        lock(file, F_SETLK, F_UNLCK, 0, 1);
    }
    enum { SEEK_CUR = 1 };
    if (!write_all(file, "", 1)) fail(1, "srun: cannot write ", lockFile);
    step.number = (int)call(lseek, file, 0, SEEK_CUR) - 1;
    return step;
}
