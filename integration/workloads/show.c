// show [FILE ...]: prints "hello", then each file. With PAUSE in its environment it then waits to be ended.
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

int main(int count, char **words) {
    puts("hello");
    for (int index = 1; index < count; index++) {
        FILE *file = fopen(words[index], "r");
        if (!file) return perror(words[index]), 1;
        for (int byte; (byte = getc(file)) != EOF;) putchar(byte);
    }
    fflush(stdout);
    if (getenv("PAUSE")) pause();
    return 0;
}
