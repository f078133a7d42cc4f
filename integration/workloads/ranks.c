/* ranks [ROUNDS [WORK]]: each round computes WORK steps, passes 256 KiB round a ring, and adds up the ranks' numbers.
   Rank 0 then prints `N ranks on HOST...`, and with ROUNDS also the seconds that they took. */

#include <mpi.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

enum { WORDS = 1 << 16, NAME = 64 };

int main(int count, char **arguments) {
    MPI_Init(&count, &arguments);
    int rank, size, sum, rounds = count > 1 ? atoi(arguments[1]) : 1, work = count > 2 ? atoi(arguments[2]) : 0;
    MPI_Comm_rank(MPI_COMM_WORLD, &rank);
    MPI_Comm_size(MPI_COMM_WORLD, &size);
    static int sent[WORDS], received[WORDS];
    int previous = (rank + size - 1) % size;
    double began = MPI_Wtime();
    for (int round = 0; round < rounds; round++) {
        unsigned long state = round;
        for (int step = 0; step < work; step++) state = (state ^ state >> 29) * 6364136223846793005 + 1;
        sent[0] = (int)state, sent[WORDS - 1] = rank + round;
        MPI_Sendrecv(sent, WORDS, MPI_INT, (rank + 1) % size, 0, received, WORDS, MPI_INT, previous, 0, MPI_COMM_WORLD, MPI_STATUS_IGNORE);
        MPI_Allreduce(&rank, &sum, 1, MPI_INT, MPI_SUM, MPI_COMM_WORLD);
        if (received[WORDS - 1] != previous + round || sum != size * (size - 1) / 2) MPI_Abort(MPI_COMM_WORLD, 3);
    }
    char own[NAME] = "", hosts[size][NAME];
    gethostname(own, NAME - 1);
    MPI_Gather(own, NAME, MPI_CHAR, hosts, NAME, MPI_CHAR, 0, MPI_COMM_WORLD);
    if (rank == 0) {
        printf("%d ranks on", size);
        for (int at = 0; at < size; at++) printf(" %s", hosts[at]);
        if (count > 1) printf(" in %.3f s", MPI_Wtime() - began);
        printf("\n");
        fflush(stdout);
    }
    return MPI_Finalize();
}
