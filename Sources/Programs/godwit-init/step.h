/* Slurm's srun inside a job: it runs the tasks of a job step on the job's members. */
#pragma once

#include "gang.h"

/* The options of one call; 0 where one is not given. */
struct step_options {
    int tasks, nodes, tasksPerNode, cpusPerTask, firstNode, timeLimit, waitLimit;
    int isLabelled, isUnbuffered, overlaps, overcommits, killsOnFailure, appends, hasPrograms;
    const char *nodeList, *excluded, *output, *errors, *input, *folder, *mpi, *exports, *job;
    /* The content of the file of --multi-prog. */
    const char *programs;
    char **command;
};

struct step {
    int number, tasks, nodes;
    int tasksOn[MEMBER_LIMIT];
};

struct step_options read_step_options(char **arguments);

/* Reads the file of --multi-prog. */
const char *read_programs(const char *path);

/* The command of one of a step's tasks. */
char **command_of(int rank, int tasks, const struct step_options *options);

/* Chooses the members of a step, and waits until other steps leave it their CPUs. Holds those until this process ends. */
struct step place_step(const struct step_options *options, const char *lockFile, char **environment);

/* The mpirun that must start a step of several tasks; 0 if its program is not known to use MPI. */
const char *find_mpirun(const struct step_options *options, char **command, char **environment);

/* Writes the step's host files, whose paths begin with `stem`, and names them to mpirun. */
char **with_host_files(char **environment, const struct step *step, const char *stem);
void remove_host_files(const char *stem);

/* Makes MPI_Init fail in each MPI whose launcher has not started this process. Such ranks would each run alone. */
char **without_lone_ranks(char **environment);

/* The rank that mpirun gave this process; -1 for none. */
int mpi_rank(char **environment);

/* `arguments` begin with the path of the script `srun`, beside which the steps of a job keep their files. */
_Noreturn void run_step(char **arguments, char **environment);

/* What mpirun starts for each task of a step, with srun's arguments. */
_Noreturn void run_rank(char **arguments, char **environment);

/* Sends a signal to the tasks of every step that was started in this container. */
void signal_steps(int signal);
