// The test of a delivered image, and the program of a delivered function.
//
// It prints its environment, takes five seconds if the image has /slow, and fails if it has /broken or /.git.
// In a call, it writes $VERSION as the result.
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

extern char **environ;

int main(void) {
    for (char **variable = environ; *variable; variable++) puts(*variable);
    if (access("/slow", F_OK) == 0) sleep(5);
    if (access("/broken", F_OK) == 0 || access("/.git", F_OK) == 0) {
        puts("the page is broken");
        return 1;
    }
    if (!getenv("TMP_OUTPUT_DIR")) return 0;
    FILE *result = chdir(getenv("TMP_OUTPUT_DIR")) == 0 ? fopen("version", "w") : NULL;
    return !result || fputs(getenv("VERSION"), result) < 0 || fclose(result) != 0;
}
