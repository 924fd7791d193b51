/* Makes chosen calls of the C library fail. A node loads this library with LD_PRELOAD.
 *
 * The file `control` in the node's directory is shared with interposer.py, which sets the
 * fault while the node runs. A call is identified by its name and its subject. The subject is a
 * path below the log directory with N in place of each number or id, or "socket" for a TCP
 * socket, or "-" for a call that has neither. Calls on anything else never fail.
 */
#define _GNU_SOURCE
#include <dlfcn.h>
#include <errno.h>
#include <fnmatch.h>
#include <limits.h>
#include <linux/fcntl.h>
#include <linux/mman.h>
#include <stdint.h>
#include <stdio.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/syscall.h>
#include <sys/uio.h>
#include <time.h>

long syscall(long, ...); /* The library's own calls must bypass its wrappers. */

/* These two declarations match Mode and _Control in the Python modules. */
enum mode { OFF, RECORD, FAIL, LATE, SHORT, PARTIAL };
static volatile struct {
    int64_t mode, error, occurrence, duration_ms, match_count, hit_count, end_ms;
    char call[32], subject[256];
} *control;

static char data_path[PATH_MAX], vmstat_path[PATH_MAX];
static int record_fd;

static int open_in(const char *directory, const char *name, int flags) {
    char path[PATH_MAX];
    snprintf(path, sizeof path, "%s/%s", directory, name);
    return syscall(SYS_openat, AT_FDCWD, path, flags | O_CLOEXEC, 0);
}

/* Until a node calls this with its directory, no call fails. */
void attach_interposer(const char *directory) {
    snprintf(data_path, sizeof data_path, "%s/data", directory);
    snprintf(vmstat_path, sizeof vmstat_path, "%s/vmstat", directory);
    record_fd = open_in(directory, "calls", O_WRONLY | O_APPEND);
    long fd = open_in(directory, "control", O_RDWR);
    control = (void *)syscall(SYS_mmap, 0L, sizeof *control, PROT_READ | PROT_WRITE, MAP_SHARED, fd, 0L);
}

/* Write the subject of a call on a path or a descriptor. Return 0 if the call must not fail. */
static int find_subject(char *subject, const char *path, int fd) {
    char link[64], target[PATH_MAX] = "";
    int domain;
    socklen_t size = sizeof domain;
    if (!path && fd < 0) return sprintf(subject, "-");
    if (!path) {
        if (!syscall(SYS_getsockopt, fd, SOL_SOCKET, SO_DOMAIN, &domain, &size))
            return domain == AF_UNIX ? 0 : sprintf(subject, "socket");
        snprintf(link, sizeof link, "/proc/self/fd/%d", fd);
        syscall(SYS_readlinkat, AT_FDCWD, link, target, sizeof target - 1);
        path = target;
    }
    if (strncmp(path, data_path, strlen(data_path))) return 0;
    path += strlen(data_path);
    if (!*path) path = "/";
    while (*path && *path != ' ') { /* The kernel appends " (deleted)" to some paths. */
        size_t id_length = strspn(path, "0123456789abcdef");
        size_t skipped = id_length >= 32 ? id_length : strspn(path, "0123456789");
        *subject++ = skipped ? 'N' : *path;
        path += skipped ? skipped : 1;
    }
    *subject = 0;
    return 1;
}

static int64_t now_ms(void) {
    struct timespec now;
    clock_gettime(CLOCK_MONOTONIC, &now);
    return now.tv_sec * 1000 + now.tv_nsec / 1000000;
}

/* Count a call that matches the fault, and return what happens to it. */
static enum mode count_match(enum mode mode) {
    int64_t past = __sync_add_and_fetch(&control->match_count, 1) - control->occurrence;
    if (past == 0) control->end_ms = now_ms() + control->duration_ms;
    int is_hit = past == 0 || (past == 1 && mode == PARTIAL) || (past > 0 && now_ms() < control->end_ms);
    if (!is_hit) return OFF;
    __sync_add_and_fetch(&control->hit_count, 1);
    return mode != PARTIAL ? mode : past == 0 ? SHORT : FAIL;
}

/* Return what happens to a call: OFF, FAIL, LATE or SHORT. */
static enum mode decide(const char *call, const char *path, int fd) {
    char subject[PATH_MAX], line[PATH_MAX + 64];
    enum mode mode = control ? control->mode : OFF;
    if (mode == OFF || (mode != RECORD && strcmp(call, (char *)control->call))) return OFF;
    int saved_errno = errno, has_subject = find_subject(subject, path, fd);
    errno = saved_errno;
    if (!has_subject) return OFF;
    if (mode != RECORD) return fnmatch((char *)control->subject, subject, 0) ? OFF : count_match(mode);
    syscall(SYS_write, record_fd, line, sprintf(line, "%s %s\n", call, subject));
    return OFF;
}

/* Return the size of a short transfer. Like the kernel, stop between two pages if possible. */
static long shortened(long size) { return size >= 8192 ? size / 8192 * 4096 : (size + 1) / 2; }

/* A node with much memory never writes data back early, so it is shown a low limit for unwritten data. */
static long redirected(long path) { return strcmp((char *)path, "/proc/vmstat") ? path : (long)vmstat_path; }

/* Each function has at most six integer arguments, which 64-bit Linux passes in registers. */
#define WRAP(function, call, path, fd, failure, prepare, shorten) \
    long wrapped_##function(long, long, long, long, long, long) __asm__(#function); \
    long wrapped_##function(long a, long b, long c, long d, long e, long f) { \
        static long (*real)(long, long, long, long, long, long); \
        if (!real) real = dlsym(RTLD_NEXT, #function); \
        prepare; \
        enum mode mode = decide(call, (const char *)(path), fd); \
        if (mode == SHORT) { shorten; } \
        if (mode == OFF || mode == SHORT) return real(a, b, c, d, e, f); \
        if (mode == LATE) real(a, b, c, d, e, f); \
        errno = control->error; \
        return failure; \
    }
#define ON_PATH(function, call) WRAP(function, call, a, -1, -1, , )
#define ON_FD(function, call) WRAP(function, call, 0, a, -1, , )
#define ON_NOTHING(function, call) WRAP(function, call, 0, -1, -1, , )
#define ON_BYTES(function, call) WRAP(function, call, 0, a, -1, , c = shortened(c))
#define ON_VECTOR(function, call) WRAP(function, call, 0, a, -1, struct iovec part, \
    part = *(struct iovec *)b; part.iov_len = shortened(part.iov_len); b = (long)&part; c = 1)

int dirfd(void *);

WRAP(open64, "open", a, -1, -1, a = redirected(a), )
WRAP(opendir, "opendir", a, -1, 0, , )
WRAP(readdir64, "readdir", 0, dirfd((void *)a), 0, , )
ON_PATH(stat64, "stat")
ON_PATH(lstat64, "stat")
ON_PATH(statvfs64, "statfs")
ON_PATH(mkdir, "mkdir")
ON_PATH(rename, "rename")
ON_PATH(link, "link")
ON_PATH(unlink, "unlink")
ON_PATH(rmdir, "rmdir")

ON_FD(close, "close")
ON_FD(fstat64, "fstat")
ON_FD(fstatvfs64, "statfs")
ON_FD(fsync, "fsync")
ON_FD(fdatasync, "fdatasync")
ON_FD(syncfs, "syncfs")
ON_FD(sync_file_range, "sync_file_range")
ON_FD(ftruncate64, "ftruncate")
ON_FD(fallocate, "fallocate")
ON_FD(fallocate64, "fallocate")
ON_FD(flock, "flock")
ON_FD(fcntl64, "fcntl")
WRAP(posix_fadvise64, "fadvise", 0, a, errno, , )

/* A portable Python is built for an older glibc, so it calls these names instead. */
ON_FD(fcntl, "fcntl")
#define WITH_VERSION(old, function) \
    long old(long version, long a, long b) { return wrapped_##function(a, b, 0, 0, 0, 0); }
WITH_VERSION(__xstat64, stat64)
WITH_VERSION(__lxstat64, lstat64)
WITH_VERSION(__fxstat64, fstat64)

ON_BYTES(read, "read")
ON_BYTES(write, "write")
ON_BYTES(pread64, "pread")
ON_BYTES(pwrite64, "pwrite")
ON_BYTES(recv, "read")
ON_BYTES(send, "write")
ON_VECTOR(writev, "write")
ON_VECTOR(preadv64v2, "preadv")
ON_VECTOR(pwritev64v2, "pwrite")
WRAP(sendfile64, "sendfile", 0, b, -1, , d = shortened(d))

ON_NOTHING(socket, "socket")
ON_FD(listen, "listen")
ON_FD(accept4, "accept")
ON_FD(connect, "connect")
ON_FD(setsockopt, "setsockopt")
ON_FD(getsockopt, "getsockopt")
ON_FD(getpeername, "getpeername")

ON_NOTHING(madvise, "madvise")
ON_NOTHING(mincore, "mincore")
ON_NOTHING(setrlimit64, "setrlimit")
WRAP(pthread_create, "pthread_create", 0, -1, errno, , )
/* Python's allocator asks for exactly 1 MiB or 16 KiB. A failure of that would only test the interpreter. */
WRAP(mmap64, "mmap", b == 1 << 20 || b == 16 << 10 ? "/allocator" : 0, e, -1, , )
