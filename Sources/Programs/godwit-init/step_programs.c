/* srun --multi-prog: a file with lines `TASKS PROGRAM ARGUMENT...`, where TASKS is `*` or a list such as `0,2-4`. */

#include "step.h"
#include "system.h"

/* As in Slurm. */
enum { SIZE_LIMIT = 60000 };

const char *read_programs(const char *path) {
    char *text = allocate(SIZE_LIMIT + 2);
    long file = call(openat, AT_FDCWD, path, O_RDONLY), count = file, size = 0;
    while (file >= 0 && (count = call(read, file, text + size, SIZE_LIMIT + 1 - size)) > 0) size += count;
    if (count < 0) fail(1, "srun: cannot read ", path, ": ", error_text(count));
    if (size > SIZE_LIMIT) fail(1, "srun: ", path, " is longer than ", decimal(SIZE_LIMIT), " bytes; use ranges of tasks");
    call(close, file);
    return text;
}

static int is_blank(char character) { return character == ' ' || character == '\t' || character == '\r'; }

static const char *line_end(const char *text) {
    while (*text && *text != '\n') text += text[0] == '\\' && text[1] ? 2 : 1;
    return text;
}

/* Reads a task's number and the character after it. */
static long read_task(const char **text, int tasks) {
    unsigned long task = **text >= '0' && **text <= '9' ? read_number(text, 10) : ~0ul;
    if (task >= (unsigned long)tasks)
        fail(1, "srun: each line of --multi-prog must begin with tasks from 0 to ", decimal(tasks - 1), "; correct it, or raise --ntasks");
    return (long)task;
}

/* Reads a list of tasks, and returns the position of `rank` in it, or -1. */
static long read_position(const char **text, int rank, int tasks) {
    if (**text == '*') return ++*text, rank;
    long position = -1, count = 0;
    do {
        long first = read_task(text, tasks), last = (*text)[-1] == '-' ? read_task(text, tasks) : first;
        if (position < 0 && rank >= first && rank <= last) position = count + rank - first;
        count += last - first + 1;
    } while ((*text)[-1] == ',');
    return position;
}

/* Splits a line at blanks, follows single quotes and backslashes, fills in %t and %o, and appends `more`. */
static char **split(const char *text, const char *end, int rank, long position, char **more) {
    enum { GROWTH = 8 };
    char **words = allocate((end - text + count_of(more) + 1) * sizeof *words), **word = words;
    char *next = allocate(GROWTH * (end - text));
    for (int isQuoted = 0; text < end; text++) {
        if (after("\\\n", text)) {
            text++;
        } else if (is_blank(*text) && !isQuoted) {
            if (*word) word++, next++;
        } else {
            if (!*word) *word = next;
            if (*text == '\'') isQuoted = !isQuoted;
            else if (isQuoted) *next++ = *text;
            else if (after("%t", text) || after("%o", text)) next = append_number(next, *++text == 't' ? rank : position, 10);
            else *next++ = *text == '\\' && text + 1 < end ? *++text : *text;
        }
    }
    memcpy(word + (*word != 0), more, count_of(more) * sizeof *more);
    return words;
}

char **command_of(int rank, int tasks, const struct step_options *options) {
    if (!options->programs) return options->command;
    char **command = 0;
    for (const char *line = options->programs, *end; *line; line = end + (*end != 0)) {
        end = line_end(line);
        while (is_blank(*line)) line++;
        if (line == end || *line == '#') continue;
        long position = read_position(&line, rank, tasks);
        if (position >= 0 && !command && line < end) command = split(line, end, rank, position, options->command + 1);
    }
    if (!command || !*command) fail(1, "srun: ", options->command[0], " has no program for task ", decimal(rank), "; add a line for it");
    return command;
}
