/* The launcher of the relocatable archive. As ROOT/FOLDER/NAME it runs ROOT/lib/NAME with the loader and the libraries in ROOT/lib.

   A program names its loader by an absolute path, which an archive cannot know. A script that executes the loader would do, but /proc/self/exe would
   then be the loader, and runc and godwitd execute that file again. So the launcher maps the loader into its own process and jumps to it, as the
   kernel would have done. It uses no library. */

#include <elf.h>
#include <fcntl.h>
#include <linux/limits.h>
#include <sys/mman.h>
#include <sys/syscall.h>

#if defined(__x86_64__)

static long call(long number, long a, long b, long c, long d, long e, long f) {
    register long r10 __asm__("r10") = d, r8 __asm__("r8") = e, r9 __asm__("r9") = f;
    __asm__ volatile("syscall" : "+a"(number) : "D"(a), "S"(b), "d"(c), "r"(r10), "r"(r8), "r"(r9) : "rcx", "r11", "memory");
    return number;
}

static void jump(long entry, long *stack) { __asm__ volatile("mov %1, %%rsp\n jmp *%0" : : "a"(entry), "c"(stack), "d"(0L) : "memory"); }

__asm__(".globl _start\n_start: xor %ebp, %ebp\n mov %rsp, %rdi\n and $-16, %rsp\n call begin\n");

#elif defined(__aarch64__)

static long call(long number, long a, long b, long c, long d, long e, long f) {
    register long x8 __asm__("x8") = number, x0 __asm__("x0") = a, x1 __asm__("x1") = b, x2 __asm__("x2") = c;
    register long x3 __asm__("x3") = d, x4 __asm__("x4") = e, x5 __asm__("x5") = f;
    __asm__ volatile("svc #0" : "+r"(x0) : "r"(x8), "r"(x1), "r"(x2), "r"(x3), "r"(x4), "r"(x5) : "memory");
    return x0;
}

static void jump(long entry, long *stack) { __asm__ volatile("mov sp, %1\n mov x0, #0\n br %0" : : "r"(entry), "r"(stack) : "x0", "memory"); }

__asm__(".globl _start\n_start: mov x29, #0\n mov x0, sp\n bl begin\n");

#else
#error "the launcher needs its system calls and its entry for this processor"
#endif

enum { SEGMENT_LIMIT = 32 };

/* Copies a text, and returns the end of the copy. */
static char *append(char *to, const char *text) {
    while ((*to = *text++)) to++;
    return to;
}

__attribute__((noreturn)) static void fail(const char *path) {
    char text[2 * PATH_MAX];
    char *end = append(append(append(text, "godwit: cannot load "), path),
                       ". Unpack the whole archive on a file system that allows programs, and link to its programs instead of copying them.\n");
    call(SYS_write, 2, (long)text, end - text, 0, 0, 0);
    for (;;) call(SYS_exit_group, 127, 0, 0, 0, 0, 0);
}

struct Paths {
    char self[PATH_MAX], libraries[PATH_MAX + 8], loader[PATH_MAX + 16], program[PATH_MAX + 8];
};

/* Derives the other paths from `self`, and opens the loader; negative when it is not there. */
static long open_loader(struct Paths *paths) {
    long last = -1, before = -1;
    for (long at = 0; paths->self[at]; at++)
        if (paths->self[at] == '/') before = last, last = at;
    if (before < 0 || paths->self[0] != '/') return -1;
    append(paths->libraries, paths->self);
    append(paths->libraries + before, "/lib");
    append(append(paths->loader, paths->libraries), "/ld.so");
    append(append(paths->program, paths->libraries), paths->self + last);
    return call(SYS_openat, AT_FDCWD, (long)paths->loader, O_RDONLY, 0, 0, 0);
}

/* Maps the segments of a shared object, and returns its base address; 0 when that fails. */
static long map(long file, const Elf64_Ehdr *header, long page) {
    Elf64_Phdr segments[SEGMENT_LIMIT];
    long bytes = header->e_phnum * sizeof *segments, size = 0;
    if (header->e_phnum > SEGMENT_LIMIT || call(SYS_pread64, file, (long)segments, bytes, header->e_phoff, 0, 0) != bytes) return 0;
    const Elf64_Phdr *end = segments + header->e_phnum;
    for (const Elf64_Phdr *one = segments; one < end; one++)
        if (one->p_type == PT_LOAD) size = one->p_vaddr + one->p_memsz;
    /* What no segment covers with the file's content stays zero. */
    long base = call(SYS_mmap, 0, size, PROT_READ | PROT_WRITE, MAP_PRIVATE | MAP_ANONYMOUS, -1, 0);
    if (base < 0) return 0;
    for (const Elf64_Phdr *one = segments; one < end; one++) {
        if (one->p_type != PT_LOAD) continue;
        long skew = one->p_vaddr % page, start = base + one->p_vaddr;
        long rights = PROT_READ | (one->p_flags & PF_W ? PROT_WRITE : 0) | (one->p_flags & PF_X ? PROT_EXEC : 0);
        if (call(SYS_mmap, start - skew, one->p_filesz + skew, rights, MAP_PRIVATE | MAP_FIXED, file, one->p_offset - skew) < 0) return 0;
        if (one->p_memsz > one->p_filesz)
            for (long at = start + one->p_filesz; at % page; at++) *(volatile char *)at = 0;
    }
    return base;
}

/* The stack holds the number of arguments, the arguments, the environment and the auxiliary vector; see the System V ABI. */
__attribute__((used, noreturn)) void begin(long *stack) {
    /* Swift's runtime takes only texts that lie on the stack, above the vectors, for arguments. */
    struct Paths paths;
    append(paths.loader, "lib/ld.so");
    long count = stack[0], *vector = stack + count + 2, *end, page = 4096;
    while (*vector++) {}
    for (end = vector; end[0] != AT_NULL; end += 2)
        if (end[0] == AT_PAGESZ) page = end[1];
    end += 2;

    long length = call(SYS_readlinkat, AT_FDCWD, (long)"/proc/self/exe", (long)paths.self, PATH_MAX - 1, 0, 0);
    paths.self[length < 0 ? 0 : length] = paths.self[PATH_MAX - 1] = 0;
    long file = open_loader(&paths);
    if (file < 0 && count > 0 && *(char *)stack[1] == '/') {
        /* runc executes a copy in memory, under the name that it was given below. */
        for (long at = 0; at < PATH_MAX - 1 && (paths.self[at] = ((char *)stack[1])[at]); at++) {}
        file = open_loader(&paths);
    }
    Elf64_Ehdr header;
    long base = call(SYS_read, file, (long)&header, sizeof header, 0, 0, 0) == sizeof header ? map(file, &header, page) : 0;
    if (!base || count < 1) fail(paths.loader);
    call(SYS_close, file, 0, 0, 0, 0, 0);

    /* The loader sees from these that it is the program, and takes the real one from its arguments. */
    for (long *entry = vector; entry < end; entry += 2) {
        if (entry[0] == AT_PHDR) entry[1] = base + header.e_phoff;
        if (entry[0] == AT_PHNUM) entry[1] = header.e_phnum;
        if (entry[0] == AT_ENTRY) entry[1] = base + header.e_entry;
    }
    /* One by one: a table of addresses would need relocation, which nothing does for this program. */
    enum { ADDED = 5 };
    long *copy = __builtin_alloca_with_align((end - stack + ADDED) * sizeof *stack, 128), *next = copy;
    *next++ = count + ADDED;
    *next++ = (long)paths.loader;
    *next++ = (long)"--library-path";
    *next++ = (long)paths.libraries;
    *next++ = (long)"--argv0";
    *next++ = (long)paths.self;
    *next++ = (long)paths.program;
    for (long *word = stack + 2; word < end; word++) *next++ = *word;
    jump(base + header.e_entry, copy);
    __builtin_unreachable();
}
