/* --tasks: runs the tasks of an array one after another. Standard input is a packet socket to the shim. A request has the variables that
   differ from the container's, an empty word, and the task's command line for this program, each word ended by a zero byte. The answer is the wait
   status, sent when no process of the task is left. */
#pragma once

/* Returns in a new process for each task, with the number of its arguments; that process is the task's own init. `all` are the blocked signals. */
long serve_array(char ***arguments, char **environment, unsigned long *all);
