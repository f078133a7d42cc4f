/* Stands in for ssh among the members of a job, which is how every mpirun can start its daemons. */

#include "gang.h"
#include "system.h"
#include "task.h"

enum { SSH_FAILURE = 255 };

static int has(const char *letters, char letter) {
    while (*letters && *letters != letter) letters++;
    return *letters != 0;
}

/* Skips the options of ssh(1), and notes their letters. */
static char **skip_options(char **word, char isGiven[256]) {
    for (; *word && **word == '-'; word++) {
        if (is("--", *word)) return word + 1;
        for (const char *letter = *word + 1; *letter; letter++) {
            isGiven[(unsigned char)*letter] = 1;
            if (!has("BbcDEeFIiJLlmOoPpQRSWw", *letter)) continue;
            if (!letter[1] && word[1]) word++;
            break;
        }
    }
    return word;
}

void run_ssh(char **arguments, char **environment) {
    char isGiven[256] = {0}, **word = skip_options(arguments + 1, isGiven);
    const char *host = *word ?: "";
    for (const char *letter = host; *letter; letter++)
        if (*letter == '@') host = letter + 1;
    /* Another user than the job's cannot read the list of members, but may call other hosts. */
    if (after("member-", host) || can_read_gang()) read_gang(environment);
    int member = gang.count ? find_member(host) : -1;
    if (member < 0) {
        const char *real = find_program("ssh", environment, "/.godwit/gang/bin/ssh");
        if (real) fail_to_execute(real, call(execve, real, arguments, environment));
        fail(SSH_FAILURE, "ssh: '", host, "' is no member of this job, and the image has no ssh; $GODWIT_MEMBERS names the members");
    }
    word = skip_options(word + 1, isGiven);
    for (const char *letter = "DLNRWs"; *letter; letter++)
        if (isGiven[(int)*letter]) fail(SSH_FAILURE, "ssh: members can run commands on each other, but not forward ports or use sftp");
    const char **parts = allocate((2 * count_of(word) + 1) * sizeof *parts);
    for (int at = 0; word[at]; at++) parts[2 * at] = at ? " " : "", parts[2 * at + 1] = word[at];
    /* Commands that are written for a login on a cluster expect bash. */
    const char *shell = find_program("bash", environment, "") ?: "/bin/sh";
    char **command = (char **)list(shell, *word ? "-c" : 0, joined(parts));
    struct task task = {member, command, with_variable(environment, "SHELL", shell), "", 1, 2, !isGiven['n'] && !isGiven['f'], 0};
    if (isGiven['f'] && fork_process() > 0) quit(0);
    quit(run_tasks(&task, 1, 0));
}
