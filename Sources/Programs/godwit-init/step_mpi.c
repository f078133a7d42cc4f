/* Steps that use MPI. srun serves no PMI, whose versions differ between MPIs; the image's own mpirun starts them. */

#include "step.h"
#include "system.h"

/* Whether a program links to an MPI, or a script imports mpi4py. A wrong yes does no harm, as mpirun runs any program. */
static int mentions_mpi(const char *path) {
    enum { CHUNK = 1 << 16, OVERLAP = 8, SIZE_LIMIT = 8 << 20, X_OK = 1 };
    long length = length_of(path), count;
    if (call(faccessat, AT_FDCWD, path, X_OK) != 0 && !(length > 3 && is(".py", path + length - 3))) return 0;
    int file = (int)call(openat, AT_FDCWD, path, O_RDONLY | O_NONBLOCK), isFound = 0;
    char bytes[CHUNK + OVERLAP + 1];
    for (long start = 0; !isFound && start < SIZE_LIMIT && (count = call(pread64, file, bytes, CHUNK + OVERLAP, start)) > 0; start += CHUNK) {
        bytes[count] = 0;
        for (const char *at = bytes; at < bytes + count; at++)
            isFound |= (*at == 'l' && after("libmpi", at)) || (*at == 'm' && after("mpi4py", at));
    }
    call(close, file);
    return isFound;
}

const char *find_mpirun(const struct step_options *options, char **command, char **environment) {
    const char *type = options->mpi ?: variable(environment, "SLURM_MPI_TYPE") ?: "";
    if (is("none", type)) return 0;
    const char *mpirun = find_program("mpirun", environment, "") ?: find_program("mpiexec", environment, "");
    if (mpirun && *type) return mpirun;
    /* The program may follow a wrapper such as `time` or `python`. */
    for (int at = 0; at < (mpirun ? 16 : 1) && command[at]; at++) {
        const char *word = command[at];
        if (!is("mpi4py", word) && !mentions_mpi(word) && !mentions_mpi(find_program(word, environment, "") ?: "")) continue;
        if (mpirun) return mpirun;
        fail(1, "srun: ", word, " uses MPI, and PATH has no mpirun to connect its ranks; add the folder with its mpirun to PATH");
    }
    return 0;
}

static const char *write_hosts(const char *path, const struct step *step, const char *separator) {
    int file = (int)call(openat, AT_FDCWD, path, O_WRONLY | O_CREAT | O_TRUNC, 0600);
    for (int member = 0; member < gang.count; member++) {
        const char *line = join(gang.count == 1 ? "localhost" : gang.members[member].name, separator, decimal(step->tasksOn[member]), "\n");
        if (step->tasksOn[member] && !write_all(file, line, length_of(line))) fail(1, "srun: cannot write ", path);
    }
    call(close, file);
    return path;
}

char **with_host_files(char **environment, const struct step *step, const char *stem) {
    const char *slots = write_hosts(join(stem, ".slots"), step, " slots="), *hydra = write_hosts(join(stem, ".hydra"), step, ":");
    environment = with_variable(environment, "OMPI_MCA_orte_default_hostfile", slots);
    environment = with_variable(environment, "PRTE_MCA_prte_default_hostfile", slots);
    return with_variable(environment, "HYDRA_HOST_FILE", hydra);
}

void remove_host_files(const char *stem) { call(unlinkat, AT_FDCWD, join(stem, ".slots")), call(unlinkat, AT_FDCWD, join(stem, ".hydra")); }

int mpi_rank(char **environment) { return whole_number(variable(environment, "OMPI_COMM_WORLD_RANK") ?: variable(environment, "PMI_RANK")); }

char **without_lone_ranks(char **environment) {
    /* Each MPI prints the value that it cannot use, so the value is the advice. It is no valid host name. */
    const char *advice = "[srun-cannot-connect-this-program-so-use-its-own-mpirun]";
    if (!variable(environment, "OMPI_COMM_WORLD_RANK")) environment = with_variable(environment, "OMPI_MCA_pml", advice);
    if (!variable(environment, "PMI_RANK")) environment = with_variable(environment, "PMI_PORT", join(advice, ":1"));
    return environment;
}
