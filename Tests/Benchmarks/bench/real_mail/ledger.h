// ledger.h - the file that real-mail, its clients and its mail hosts share. Times are nanoseconds
// of CLOCK_MONOTONIC. The class Ledger in trial.py has the same layout.
#define _GNU_SOURCE
#include <arpa/inet.h>
#include <errno.h>
#include <fcntl.h>
#include <netinet/tcp.h>
#include <openssl/err.h>
#include <openssl/ssl.h>
#include <signal.h>
#include <stdarg.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

struct message {
    uint64_t body, domain, refusal;  // by the driver; refusal 1: greylisted, 2: mailbox full
    uint64_t began, accepted;        // by the client
    uint64_t ended, copies;          // by the hosts; ended: first arrival or first deferral
};

struct ledger {
    uint64_t count, ended, connections, full, resumed, trips, deferrals, faulty;
    uint64_t most_open, most_at_one, queries, used;
    struct message messages[];
};

static void __attribute__((noreturn, format(printf, 1, 2))) fail(const char *format, ...) {
    va_list arguments;
    va_start(arguments, format);
    vfprintf(stderr, format, arguments);
    fputc('\n', stderr);
    ERR_print_errors_fp(stderr);
    _exit(1);
}

static uint64_t now(void) {
    struct timespec time;
    clock_gettime(CLOCK_MONOTONIC, &time);
    return time.tv_sec * 1000000000ull + time.tv_nsec;
}

// NULL if the file is missing or empty.
static void *map(const char *path, size_t *size) {
    struct stat facts;
    int file = open(path, O_RDWR);
    if (file < 0) return NULL;
    fstat(file, &facts);
    void *bytes = mmap(NULL, facts.st_size, PROT_READ | PROT_WRITE, MAP_SHARED, file, 0);
    close(file);
    if (size) *size = facts.st_size;
    return bytes == MAP_FAILED ? NULL : bytes;
}
