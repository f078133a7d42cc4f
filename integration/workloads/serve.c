/* serve ADDRESS PORT: sends back what comes over each connection until that ends, for any number of connections. */
#include <arpa/inet.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

static int echo(int in)
{
    static char bytes[65536];
    for (ssize_t got; (got = read(in, bytes, sizeof bytes)) > 0;)
        for (ssize_t done = 0, sent; done < got; done += sent)
            if ((sent = write(in, bytes + done, got - done)) < 0) return 1;
    return 0;
}

int main(int count, char **words)
{
    if (count != 3) return 2;
    struct sockaddr_in address = {.sin_family = AF_INET, .sin_port = htons(atoi(words[2])), .sin_addr.s_addr = inet_addr(words[1])};
    int listening = socket(AF_INET, SOCK_STREAM, 0);
    if (bind(listening, (struct sockaddr *)&address, sizeof address) || listen(listening, 128)) return perror("listen"), 1;
    signal(SIGCHLD, SIG_IGN);
    puts("listening");
    fflush(stdout);
    for (int in; (in = accept(listening, NULL, NULL)) >= 0; close(in))
        if (fork() == 0) return echo(in);
    return perror("accept"), 1;
}
