// A function's program: copies its input to the result `copy`.
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

int main(void) {
    const char *path = getenv("INPUT_FILE_PATH"), *folder = getenv("TMP_OUTPUT_DIR");
    if (!path || !folder || chdir(folder) != 0) return 2;
    FILE *input = fopen(path, "r"), *output = fopen("copy", "w");
    if (!input || !output) return 1;
    for (int byte; (byte = getc(input)) != EOF;) putc(byte, output);
    return fclose(output) != 0;
}
