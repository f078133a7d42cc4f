// Spends nine tenths of its time in vfork(2), which make and system(3) do for a moment with every command.
#include <fcntl.h>
#include <sys/wait.h>
#include <unistd.h>

int main(void) {
    close(creat("started", 0644));
    for (;;) {
        if (vfork() == 0) {
            usleep(270000);
            _exit(0);
        }
        wait(NULL);
        usleep(30000);
    }
}
